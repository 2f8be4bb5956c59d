#!/bin/bash
# Keeps the cluster's membership in step with the replicas of its StatefulSet.
#
# Usage: scale.sh before|after, with RELEASE, NAMESPACE, REPLICAS, FOUNDERS and the variables of client commands.
#
# Before the StatefulSet changes, the script marks the claims of the surplus nodes as leaving, and removes these nodes.
# Afterwards, it deletes their claims. A removed node exits at each start on its old volume, but would join again with
# an empty one. So a claim is deleted only if it is marked, its node is no member, and its pod is either gone or wanted.
#
# The marks let a later run complete or revert an interrupted one. A run that has nothing to do does not contact the
# cluster, so that an upgrade can repair a cluster that is down.
set -euo pipefail
shopt -s inherit_errexit

readonly LEAVING=quorate-leaving
readonly CLAIMS=api/v1/namespaces/$NAMESPACE/persistentvolumeclaims
readonly PODS=api/v1/namespaces/$NAMESPACE/pods
readonly STATEFUL_SETS=apis/apps/v1/namespaces/$NAMESPACE/statefulsets
readonly ACCOUNT=/var/run/secrets/kubernetes.io/serviceaccount

before() {
    local running claims last
    running=$(current_replicas)
    claims=$(claim_numbers)
    if ((running == 0)); then
        last=${claims##*$'\n'}
        if [[ -z $claims ]] && ((REPLICAS < FOUNDERS)); then
            fail "A new cluster needs all its $FOUNDERS founders. Set founders to $REPLICAS, or raise replicas."
        elif [[ $claims ]] && ((last >= REPLICAS)); then
            fail "The cluster is stopped, and data-$RELEASE-$last may hold data that its other nodes need." \
                "Set replicas to $((last + 1)) first, and to $REPLICAS once all pods are ready."
        fi
        return
    fi
    if ((running > REPLICAS)); then
        remove_surplus_nodes
    fi
    # This cannot wait for the second hook, because `helm --wait` runs that only once all pods are ready.
    take_back_wanted_nodes
}

after() {
    local claims leaving running number
    take_back_wanted_nodes
    claims=$(claim_numbers | surplus)
    [[ $claims ]] || return 0
    running=$(current_replicas)
    ((running == REPLICAS)) || fail "The StatefulSet has $running replicas instead of $REPLICAS."
    for number in $claims; do
        await is_gone "$PODS" "$RELEASE-$number"
    done
    # A pod may have joined between the first hook and its end.
    remove_surplus_nodes
    leaving=$(claim_numbers "$LEAVING")
    for number in $claims; do
        if has "$leaving" "$number"; then
            delete_claim "$number"
            await is_deleted "$number"
        else
            echo "Kept data-$RELEASE-$number, whose node this chart did not remove. Delete it if you do not need it."
        fi
    done
}

# Returns only if no member has a number of REPLICAS or more.
remove_surplus_nodes() {
    local members voters number
    members=$(member_numbers) || fail "No node was removed, because the members could not be listed."
    [[ $(surplus <<<"$members") ]] || return 0
    # The command counts nodes, so it would keep a wrong one in place of a node that is not a member.
    voters=$(member_numbers .voter)
    for ((number = 0; number < REPLICAS; number++)); do
        has "$voters" "$number" || fail "$RELEASE-$number does not vote yet. Let it join before others leave."
    done
    for number in $(surplus <<<"$members"); do
        if has "$(claim_numbers)" "$number"; then
            mark "$number" '"true"'
        fi
    done
    # In the background, so that the shell handles SIGTERM at once.
    quorate member shrink --to "$REPLICAS" &
    wait $! || fail "Not all nodes were removed. Run the upgrade again, or roll it back."
    members=$(member_numbers)
    [[ -z $(surplus <<<"$members") ]] || fail "A node has joined meanwhile. Run the upgrade again."
}

# Reverts an interrupted removal of the nodes that are wanted again.
take_back_wanted_nodes() {
    local wanted members number
    wanted=$(claim_numbers "$LEAVING" | awk -v count="$REPLICAS" '$1 < count')
    [[ $wanted ]] || return 0
    if ! members=$(member_numbers); then
        echo "The cluster does not respond, so an interrupted removal is left to the next upgrade."
        return
    fi
    for number in $wanted; do
        if has "$members" "$number"; then
            quorate drain "$RELEASE-$number" --end
            mark "$number" null
        else
            delete_claim "$number"
            is_gone "$PODS" "$RELEASE-$number" || kubernetes DELETE "$PODS/$RELEASE-$number" >/dev/null
            await is_deleted "$number"
        fi
    done
}

# Prints the numbers of the members; with an argument, only of those for which that jq expression is true.
# A node that has never started has an address, but no name.
member_numbers() {
    # Without a majority, `member list` prints one node's own list. A shrink that removes nothing waits for one.
    quorate member shrink --to 32 >/dev/null || return 1
    quorate member list --json | jq --raw-output --arg release "$RELEASE" ".[] | select(${1:-true})"' | .peer_urls[0]
        | capture("//\($release)-(?<number>[0-9]+)\\.").number // error("\(.) is no pod of \($release)")'
}

# Prints the numbers of the claims in ascending order; with an argument, only of those with that label.
# A pending claim has no data, unless it names a volume or a source.
claim_numbers() {
    kubernetes GET "$CLAIMS?labelSelector=app.kubernetes.io/name=$RELEASE${1:+,$1}" |
        jq --arg release "$RELEASE" '[.items[]
            | select(.status.phase != "Pending" or .spec.volumeName or .spec.dataSourceRef)
            | .metadata.name | capture("^data-\($release)-(?<number>[0-9]+)$").number | tonumber] | sort[]'
}

current_replicas() {
    kubernetes GET "$STATEFUL_SETS?fieldSelector=metadata.name=$RELEASE" | jq '.items[0].spec.replicas // 0'
}

mark() {
    kubernetes PATCH "$CLAIMS/data-$RELEASE-$1" --header 'Content-Type: application/merge-patch+json' \
        --data "{\"metadata\": {\"labels\": {\"$LEAVING\": $2}}}" >/dev/null
}

delete_claim() {
    echo "Deleting data-$RELEASE-$1, whose node was removed."
    kubernetes DELETE "$CLAIMS/data-$RELEASE-$1" >/dev/null
}

# A new claim of the same name has no mark.
is_deleted() {
    local leaving
    leaving=$(claim_numbers "$LEAVING") && ! has "$leaving" "$1"
}

is_gone() {
    [[ $(kubernetes GET "$1?fieldSelector=metadata.name=$2" | jq '.items | length') == 0 ]]
}

kubernetes() {
    local host=$KUBERNETES_SERVICE_HOST
    [[ $host != *:* ]] || host="[$host]"
    curl --silent --show-error --fail --max-time 30 --retry 3 --cacert "$ACCOUNT/ca.crt" \
        --config - --request "$1" "${@:3}" "https://$host:$KUBERNETES_SERVICE_PORT/$2" \
        <<<"oauth2-bearer = $(<"$ACCOUNT/token")"
}

surplus() { awk -v count="$REPLICAS" '$1 >= count'; }

has() { grep --quiet --line-regexp "$2" <<<"$1"; }

# The Job's deadline limits the wait.
await() { until "$@"; do sleep 1; done; }

fail() {
    echo "$*" >&2
    exit 1
}

trap 'exit 1' TERM
((REPLICAS > 0)) || exit 0
if [[ -f /etc/quorate/root-password ]]; then
    QUORATE_PASSWORD=$(</etc/quorate/root-password)
    export QUORATE_PASSWORD
fi
case $1 in
before) before ;;
after) after ;;
*) fail "The phase is before or after, not $1." ;;
esac
