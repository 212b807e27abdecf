#!/usr/bin/env bash
# Tries the archive and the wheel in a folder: outside the checkout, without Node.js on PATH, installed by pip and by uv.
set -euo pipefail

release=$(cd "${1:?usage: trial.sh FOLDER}" && pwd)
checkout=$(cd "$(dirname "$0")/../.." && pwd)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

cd "$release"
shasum -a 256 --check ./*.sha256
mkdir -p "$scratch/a project/archive"
cd "$scratch/a project"
tar -xzf "$release"/lockmgr-*.tar.gz -C archive --strip-components 1
cp "$checkout/packages/wheel/test_installed.py" .

python3 -m venv with-pip
pip=(with-pip/bin/python -m pip --quiet --disable-pip-version-check)
# Only pip downloads, so uv needs no settings for a mirror.
"${pip[@]}" wheel --wheel-dir wheels "$checkout/clients/python" pytest
"${pip[@]}" install --no-compile uv wheels/*.whl "$release"/lockmgr_server-*.whl
python3 -m venv --without-pip with-uv
with-pip/bin/uv pip install --quiet --no-cache --no-index --python with-uv/bin/python \
  wheels/*.whl "$release"/lockmgr_server-*.whl

for environment in with-pip with-uv; do
  env -i PATH=/none TMPDIR="$scratch" ARCHIVE_PROGRAM="$PWD/archive/bin/lockmgr" \
    "$PWD/$environment/bin/python" -m pytest --quiet test_installed.py
done
