#!/bin/sh
# The archive's `circlet`, which may be called through a symbolic link. It leaves the environment as it is, for `circlet lock`.
_circlet=$(command -p readlink -f -- "$0") || exit
_circlet=${_circlet%/*}
if [ -f /etc/alpine-release ] && ! "$_circlet/node/bin/node" --version >/dev/null 2>&1; then
  echo 'circlet: this archive needs glibc, which Alpine lacks. Use the image, or the npm package.' >&2
  exit 1
fi
exec "$_circlet/node/bin/node" "$_circlet/dist/cli/bin/circlet.mjs" "$@"
