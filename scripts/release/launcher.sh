#!/bin/bash -p
# Starts lockmgr with the Node.js of its archive, in this process. The command of `lockmgr run` inherits the
# environment, so this script assigns no variable. It uses bash because dash drops variables with names like `app.mode`.
# With -p, bash takes no functions, options or startup file from the environment.

set -- "$(command -p readlink -f -- "$0")" "$@"
exec "${1%/*/*}/libexec/node" "${1%/*/*}/dist/src/cli/main.js" "${@:2}"
