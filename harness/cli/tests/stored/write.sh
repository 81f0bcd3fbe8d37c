#!/bin/bash
# Usage: write.sh PROGRAM RELEASE
#
# Stores what a release of anatomy writes, for the tests of later releases, in the folders RELEASE
# here and in ../releases. They must already have the inputs, with the keys that are new in the
# release: anatomy.toml, image.toml, changes.toml, upgrade.toml, healthy.toml, fragile-shop.toml, search*.toml and
# the files that they name here, and the scenarios bank, etcd, shop and machines there.
# Caches and digest traces are disposable, and have no samples. Needs jq, and the tools of .ci/env.
set -eu
here=$(dirname "$(realpath "$0")")
stored=$here/$2 releases=$here/../releases/$2 root=$here/../../../..
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
# Results contain the command line, which must have no path.
mkdir "$work/bin" && ln -s "$(realpath "$1")" "$work/bin/anatomy"
export PATH=$work/bin:$PATH ANATOMY_STATE=$work/state ANATOMY_JOBS=1
cd "$work"
cp -r "$here/tiny.toml" "$stored"/{{anatomy,image,changes,upgrade,healthy,fragile-shop}.toml,*.yaml,*.py} "$releases"/*.{toml,yaml} "$root"/tests/executables/{python,manifests} .
cp "$root/harness/scenario/builtin/policies/zone-loss-9.toml" "$stored/policies.toml"

for name in bank etcd shop machines; do anatomy run $name.toml --quiet --json "$releases/$name.json" || [ $? = 1 ]; done
anatomy run machines.toml --quiet --history "$releases/history.json"

anatomy explain tiny.toml --sealed=4 --cache explained
anatomy cutsets tiny.toml --confirm-seeds 2 --cache results
anatomy compare tiny.toml --seeds 0..2 --cache results
anatomy fuzz etcd.toml --odds --seeds 0..20 --cache results
cp explained/explanation.json results/{lattice-total,league,odds}.json "$stored"

anatomy sweep tiny.toml --seeds 0..2 --out sweep.rows
anatomy cover tiny.toml --cache results --out cover.rows
anatomy sweep bank.toml --seeds 0..1 --range workers=2,3 --out map.rows
cp ./*.rows "$stored"

anatomy fuzz tiny.toml --seeds 2..4 --set first=off --set second=off --target degraded --cache finds
cp finds/tiny.json "$stored/finds.json"
cp "$(jq -r '.[-1].file' finds/tiny.json)" "$stored/find.toml"

anatomy interactions healthy.toml --only power-loss:etcd-1,pause:etcd-2 --gap 5s --window 30s --confirm 1 --top 1 --budget 2 --cache pairs
cp pairs/interactions/healthy/result.json "$stored/interactions.json"
cp "$(jq -r '.cells[0].file' "$stored/interactions.json")" "$stored/pair.toml"
anatomy interactions fragile-shop.toml --only rollout:api --window 40s --confirm 1 --cache pairs --json="$stored/against.json"
sed s/Recreate/RollingUpdate/ fragile-shop.yaml > before.yaml
anatomy interactions fragile-shop.toml --against before.yaml --fail-on worse --window 30s --confirm 1 --cache pairs --json="$stored/worse.json" || [ $? = 1 ]
cp "$(jq -r 'first(.workloads[].experiments[].replay // empty) | split(" ")[2]' "$stored/worse.json")" "$stored/worse.toml"

# A recipe with each kind of change, as a worker receives and answers it.
anatomy sweep tiny.toml --seeds 1..2 --out recipe.jsonl --through "sh -c 'tee question | \"\$@\"' sh" \
  --then +5s=luck:3 --then all+7.5s=luck:2@network --then +15s=remove:off --then 12:00:25=step.3:now
head -n 1 question | jq -c '.build = null | .digest_trace = false' | tee "$stored/question.json" | anatomy answer > "$stored/answer.json"

anatomy test --json "$stored/test-failed.json" || [ $? = 1 ]
anatomy test --json "$stored/test-error.json" --check 'objects.widget.all(it, true)' || [ $? = 2 ]
anatomy test --json "$stored/test-passed.json" --schedules 1 --faults server-error -- python3 python/buckets.py
anatomy test --json "$stored/test-replayed.json" --replay "server-error@POST cloud/buckets/sky"
anatomy test --json "$stored/test-image.json" --config image.toml
anatomy test --json "$stored/test-accepted.json" --accept
mv anatomy.accepted.toml "$stored"
anatomy test --json "$stored/test-upgrade.json" --config upgrade.toml
anatomy test --json "$stored/test-changes.json" --config changes.toml --accept
mv changes.accepted.toml "$stored"
# The schedules that the release plans, as it sends them to a worker.
sed -i '/^faults = /,/^]/d' anatomy.toml
cat > launcher <<'END'
cat > question
jq -er '.tasks[]?.schedule' question >> schedules.txt || exec "$@" < question
exit 2
END
anatomy test --schedules 100 --through "sh launcher" || [ $? = 2 ]
cp schedules.txt "$stored"

mkdir "$work/search" && cd "$work/search"
cp "$stored"/search{,-servers,-compose,-alone}.toml "$root"/tests/programs/{shop/*,it/threads/wallet.py} .
ln -s "$ANATOMY_IMAGES" images
search() { # search RESULT STATUS SETTINGS [OPTION...]
  local status=0
  anatomy search --json "$1.json" --config "$3.toml" "${@:4}" || status=$?
  [ $status = "$2" ]
  sed "s|$work||g" "$1.json" > "$stored/search-$1.json"
}
search passed 0 search
search failed 1 search --env TRAITS=forgets
search inconclusive 1 search -- true
search accepted 0 search --env TRAITS=forgets --accept
cp search.accepted.toml "$stored"
search servers 1 search-servers
search compose 0 search-compose
search alone 1 search-alone
