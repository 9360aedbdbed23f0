"""Compares the permissions of the operator and the node agents with their requests: none was denied, and no permission is unused.

    rights.py --since TIME [--all] DIR

DIR has two files for each cluster. NAME.audit is the audit log of its API server, with the policy manifests/audit.yaml. The lines of
NAME.taken are `from TIME` and `until TIME`: tests removed permissions on purpose in between. Times are in UTC, as `date -u +%FT%T` prints
them. Permissions are read from the current cluster. Unused ones are reported only with --all, since a few tests do not use all of them.
"""

import argparse
import collections
import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

OPERATOR = "system:serviceaccount:roadstead-system:roadstead-operator"
AGENT = "system:serviceaccount:roadstead-nodes:node-trust"

# Permissions that are needed although the log does not show their use, with the reason.
NOT_LOGGED = {
    (OPERATOR, "route.openshift.io/routes/custom-host create"): "OpenShift checks it within the creation of a Route",
    (OPERATOR, "route.openshift.io/routes/custom-host update"): "OpenShift checks it within a change of a Route",
    (OPERATOR, "roadstead.dev/registries/finalizers update"): "OwnerReferencesPermissionEnforcement checks it within other "
    "requests; tests/kind/cluster.yaml enables that, so without it every object that the operator creates would be denied",
    (OPERATOR, "coordination.k8s.io/leases delete"): "the same plugin checks it when the owner of the lease changes; Kubernetes deletes "
    "the lease itself, together with the Pod that held it",
}


def arguments():
    parser = argparse.ArgumentParser()
    parser.add_argument("--since", required=True)
    parser.add_argument("directory", type=Path)
    parser.add_argument("--all", action="store_true")
    return parser.parse_args()


def taken_away(path):
    """Reads the intervals in which permissions were removed on purpose."""
    pairs, begin = [], None
    with open(path) as file:
        for word, time in (line.split() for line in file):
            if word == "from":
                begin = begin or time
            elif begin:
                pairs.append((begin, time))
                begin = None
    return pairs + [(begin, "9")] * (begin is not None)


def right(event):
    target = event["objectRef"]
    resource = "/".join(filter(None, [target["resource"], target.get("subresource")]))
    return f"{target.get('apiGroup', '')}/{resource} {event['verb']}"


def is_denied(event):
    """Whether RBAC denied the request. A namespace in deletion and a custom resource that was just installed give the same status code."""
    status = event.get("responseStatus", {})
    excused = ["because it is being terminated", "no matches for kind"]
    return status.get("code") == 403 and not any(text in status.get("message", "") for text in excused)


def events(directory: Path) -> Iterator[tuple[dict, list[tuple[str, str]]]]:
    """Yields each event of each cluster, with the intervals in which permissions were removed there."""
    for path in directory.glob("*.taken"):
        taken = taken_away(path)
        with path.with_suffix(".audit").open() as lines:
            for line in lines:
                yield json.loads(line), taken


def read(directory, since):
    """Returns the used permissions by account and namespace, the denied requests with their number and first occurrence, and the total."""
    used, denied, count = collections.defaultdict(set), {}, 0
    for event, taken in events(directory):
        at = event["requestReceivedTimestamp"]
        if at < since or ("objectRef" not in event and not is_denied(event)):
            continue
        count += 1
        who = event["user"]["username"]
        if is_denied(event):
            if any(begin <= at < end for begin, end in taken):
                continue
            what = right(event) if "objectRef" in event else f"{event['verb']} {event['requestURI']}"
            message = event["responseStatus"].get("message", "")
            times, first = denied.get((who, what), (0, f"{at} {message}"))
            denied[who, what] = times + 1, first
            continue
        namespace = event["objectRef"].get("namespace")
        used[who, namespace].add(right(event))
        # A server-side apply that creates an object is a patch, but also needs the permission to create.
        if event["verb"] == "patch" and event.get("responseStatus", {}).get("code") == 201:
            used[who, namespace].add(right(event).removesuffix("patch") + "create")
    return used, denied, count


def listed(kinds):
    text = subprocess.run(["kubectl", "get", kinds, "-A", "-o", "json"], check=True, capture_output=True).stdout
    return json.loads(text)["items"]


def granted():
    """Yields each permission as account, namespace (None for all namespaces) and `group/resource verb`."""
    roles = {}
    for role in listed("clusterroles,roles"):
        metadata = role["metadata"]
        roles[role["kind"], metadata.get("namespace"), metadata["name"]] = role.get("rules") or []
    for binding in listed("clusterrolebindings,rolebindings"):
        namespace = binding["metadata"].get("namespace")
        reference = binding["roleRef"]
        for subject in binding.get("subjects") or []:
            account = f"system:serviceaccount:{subject.get('namespace')}:{subject['name']}"
            if subject["kind"] != "ServiceAccount" or account not in (OPERATOR, AGENT):
                continue
            for rule in roles[reference["kind"], namespace if reference["kind"] == "Role" else None, reference["name"]]:
                for group in rule["apiGroups"]:
                    for resource in rule["resources"]:
                        for verb in rule["verbs"]:
                            yield account, namespace, f"{group}/{resource} {verb}"


def unused(rights, used):
    own = {(account, namespace) for account, namespace, _ in rights if namespace}
    problems = []
    for account, namespace, what in rights:
        # Requests in a namespace where the account has a Role do not justify a ClusterRole.
        where = {of[1] for of in used if of[0] == account and (of[1] == namespace if namespace else of not in own)}
        is_used = any(what in used[account, there] for there in where)
        if is_used and (account, what) in NOT_LOGGED:
            problems.append(f"{account}: {what} is listed in NOT_LOGGED, but the log shows its use")
        if not is_used and (account, what) not in NOT_LOGGED:
            problems.append(f"{account}: {what}, in {namespace or 'all namespaces'}, was never used")
    given = {(account, what) for account, _, what in rights}
    problems += [f"{account}: {what} is listed in NOT_LOGGED, but is not granted" for account, what in NOT_LOGGED.keys() - given]
    return problems


def main():
    args = arguments()
    used, denied, count = read(args.directory, args.since)
    rights = sorted(set(granted()), key=str)
    problems = [f"{who}: {what} was denied {times} times, first at {first}" for (who, what), (times, first) in sorted(denied.items())]
    if args.all:
        problems += unused(rights, used)
        for (account, what), why in NOT_LOGGED.items():
            print(f"    {account}: {what} is not in the log: {why}")
    if not any(account == OPERATOR for account, _ in used) or not rights:
        problems.append(
            "the log has no requests of the operator, or the operator has no permissions; create the cluster again with tests/kind/up"
        )
    for problem in problems:
        print(f"  | {problem}")
    print(f"    {count} requests, {len(rights)} permissions, {len(problems)} problems")
    sys.exit(1 if problems else 0)


main()
