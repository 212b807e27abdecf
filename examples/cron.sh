#!/bin/sh
# Runs a job on only one of the hosts that start it within a time, by default five minutes. The others skip it, and
# succeed. Options go to `lockmgr run`, such as --hold-at-least TIME and --hold-at-most TIME.
#
#   cron.sh [OPTION…] LOCK COMMAND…

# Inserts `--` after the lock, which is the first word that is neither an option nor the value of one.
expected=option
for word do
  shift
  set -- "$@" "$word"
  case $expected:$word in
    value:*) expected=option ;;
    option:--shared | option:--standby | option:--leave-daemons | option:--json) ;;
    option:--*=* | option:-[!-]?*) ;;
    option:-*) expected=value ;;
    option:*) expected='command' && set -- "$@" -- ;;
  esac
done
# 11 means that another host has the lock. An outage of the service has another code, and stays a failure.
lockmgr run --hold-at-least 5m "$@" || {
  code=$?
  [ "$code" -eq 11 ] || exit "$code"
}
