#!/bin/sh
# A worker in shell, with curl and jq: worker.sh URL QUEUE. One request settles a message and claims the next.
# `nixie work` does the same for any command, and adds concurrency, tokens and failover.
url=${1%/}/queues/$(jq -rn --arg name "$2" '$name | @uri')/settle
claim=', "claim": {"wait_seconds": 20, "worker": "worker.sh"}'

handle() { # your work goes here; doing it twice must do no harm. 65: the data is bad
    letter=$(cat)
    printf '%s' "$letter" | jq empty || return 65
    printf '%s' "$letter" | jq -r '"to \(.to // error("letter has no to")): \(.text)"'
}
settle() { printf '{"items": [%s]%s}' "$1" "$2" | curl -sS --fail-with-body --max-time 60 --json @- "$url"; }
query() { printf '%s' "$reply" | jq "$@"; }
keep_lease() { # extends the lease after each third of it, while this worker lives
    pause=$(query '.messages[0] | [.lease_expires_at, .updated_at | strptime("%Y-%m-%d %T") | mktime] | (.[0] - .[1]) / 3')
    while sleep "$pause" && kill -0 $$; do settle "$(query '.messages[0] | {id, lease, action: "extend"}')"; done
}

errors=$(mktemp) || exit 1
trap 'rm -f "$errors"' EXIT
trap 'claim=' TERM INT # the running message is settled first, so that stopping counts as no failure

item=
while [ -n "$item$claim" ]; do
    if ! reply=$(settle "$item" "$claim"); then
        echo "no answer, trying again: $reply" >&2
        sleep 1
        continue
    fi
    query -r '.results[] | select(.error) | "message \(.id): \(.error.title)"' >&2
    item=
    query -e '.messages[0]' >/dev/null || continue
    keep_lease >/dev/null 2>&1 &
    query -j '.messages[0].payload' | handle 2>"$errors"
    code=$?
    kill $!
    item=$(printf '%s' "$reply" | jq --argjson code $code --rawfile error "$errors" '.messages[0] | {id, lease} + if $code == 0
        then {action: "succeed"} else {action: "fail", error: $error, error_class: "exit \($code)", permanent: ($code == 65)} end')
done
