#!/bin/bash -p
# Starts lockmgr with the Node.js of its archive, in this process. The command of `lockmgr run` inherits the
# environment, so this script assigns no variable. It uses bash because dash drops variables with names like `app.mode`.
# With -p, bash takes no functions, options or startup file from the environment.

set -- "$(command -p readlink -f -- "$0")" "$@"

# Starting Node.js twice would slow every start, so ask the loader only if the library is in none of its usual places.
if [[ $OSTYPE == linux* && ! -e /usr/lib/$HOSTTYPE-linux-gnu/libatomic.so.1 && ! -e /usr/lib64/libatomic.so.1 &&
  $("${1%/*/*}/libexec/node" --version 2>&1) == *"libatomic.so.1: cannot open"* ]]; then
  echo "lockmgr needs libatomic.so.1: install the package libatomic1 (Debian, Ubuntu) or libatomic (RHEL, Fedora)" >&2
  exit 127
fi
exec "${1%/*/*}/libexec/node" "${1%/*/*}/dist/src/cli/main.js" "${@:2}"
