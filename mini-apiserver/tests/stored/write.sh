#!/bin/bash
# Usage: write.sh FOLDER COMMIT
#
# Stores what a release of mini-apiserver writes, for the tests of later releases. FOLDER has its
# programs mini-apiserver and mini-etcd. The objects are those of earlier files here, and for 1.35 also
# those of kinds.json. Needs curl, etcdctl and jq.
set -euo pipefail
programs=$(realpath "$1") commit=$2
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -r "$work"' EXIT
etcd=127.0.0.1:23796 peer=http://127.0.0.1:23806 server=http://127.0.0.1:23797
api() { curl -sS --fail-with-body -H 'content-type: application/json' "$@"; }
await() { curl -sf --retry 30 --retry-all-errors --retry-delay 1 -o /dev/null "$@"; }

for release in 1.5 1.7 1.8 1.10 1.35; do
  "$programs/mini-etcd" --data-dir "$work/$release" --log-level error \
    --listen-client-urls http://$etcd --advertise-client-urls http://$etcd \
    --listen-peer-urls $peer --initial-advertise-peer-urls $peer --initial-cluster default=$peer &
  flags=(--etcd-servers "$etcd" --insecure-port "${server##*:}" --no-nodes --kubeconfig "$work/kubeconfig")
  inputs=(761d643-1.5.json)
  if [ $release = 1.35 ]; then
    flags+=(--controllers serviceaccount --secure-port 0 --cert-dir "$commit-certificates")
    inputs=(c2033d1-1.35.json kinds.json)
  fi
  "$programs/mini-apiserver" --version-profile $release "${flags[@]}" &
  await $server/healthz
  paths=$(jq -r '.objects | keys_unsorted[]' "${inputs[@]}")
  for path in $paths; do
    await "$server${path%/*}"
    jq --arg path "$path" '.objects[$path] // empty | del(.status, .metadata.managedFields,
      .metadata.uid, .metadata.resourceVersion, .metadata.creationTimestamp)' "${inputs[@]}" |
      api -d @- "$server${path%/*}" > "$work/answer" || { cat "$work/answer"; exit 1; }
  done
  sleep 2
  {
    echo '{"keys":['
    etcdctl --endpoints $etcd get '' --prefix --sort-by CREATE -w json |
      jq -c '.kvs[] | {key: (.key | @base64d), value: (.value // "")}' | sed '$!s/$/,/'
    echo '],"objects":{'
    for path in $paths; do echo "\"$path\":$(api "$server$path" | jq -c .)"; done | sed '$!s/$/,/'
    echo '}}'
  } > "$commit-$release.json"
  kill %+ %-
  wait || true
done
