#!/bin/sh
# Runs a job on only one of the hosts that start it within a time, by default five minutes. The others skip it, and
# succeed.
#
#   cron.sh [--hold-at-least TIME] LOCK COMMAND…

hold=5m
case $1 in
  --hold-at-least) hold=$2 && shift 2 ;;
  --hold-at-least=*) hold=${1#*=} && shift ;;
esac
lock=$1
shift
# 11 means that another host has the lock. An outage of the service has another code, and stays a failure.
lockmgr run "$lock" --hold-at-least "$hold" -- "$@" || {
  code=$?
  [ "$code" -eq 11 ] || exit "$code"
}
