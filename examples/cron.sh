#!/bin/sh
# Runs a job on only one of the hosts that start it within a time, by default five minutes. The others skip it, and
# succeed. Options go to `lockmgr run`, such as --hold-at-least TIME and --hold-at-most TIME.
#
#   cron.sh [OPTION…] LOCK [OPTION…] [--] COMMAND…

# Inserts a missing `--` before the command, which is the second word that is neither an option nor the value of one.
expected=option
has_lock=false
for word do
  shift
  case $expected:$word in
    value:*) expected=option ;;
    option:--) expected='command' ;;
    option:--shared | option:--standby | option:--leave-daemons | option:--json) ;;
    option:--*=* | option:-[!-]?*) ;;
    option:-*) expected=value ;;
    option:*) if $has_lock; then expected='command' && set -- "$@" --; else has_lock=true; fi ;;
  esac
  set -- "$@" "$word"
done
# 11 means that another host has the lock. An outage of the service has another code, and stays a failure.
lockmgr run --hold-at-least 5m "$@" || {
  code=$?
  [ "$code" -eq 11 ] || exit "$code"
}
