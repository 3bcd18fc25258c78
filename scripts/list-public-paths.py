"""Prints the public paths of the crate `kraftd`, from a folder with rustdoc's JSON of each of our crates.

The paths include the fields, variants and inherent methods of each type, also through a type alias.
"""

import json
import pathlib
import sys

CRATES = {file.stem: json.loads(file.read_text()) for file in pathlib.Path(sys.argv[1]).glob("*.json")}


def key(summary):
    return summary["kind"], *summary["path"]


# Each crate numbers its items by itself, so only the path of its definition leads to an item of another crate.
DEFINITIONS = {
    key(summary): (crate, crate["index"][id])
    for crate in CRATES.values()
    for id, summary in crate["paths"].items()
    if summary["crate_id"] == 0 and id in crate["index"]
}


def find(crate, id):
    """Returns an item with its crate, or None if the item is not ours."""
    if str(id) in crate["index"]:
        return crate, crate["index"][str(id)]
    summary = crate["paths"].get(str(id))
    return summary and DEFINITIONS.get(key(summary))


def members(crate, item):
    """Yields the name of each public member of an item, and what `find` returns for it."""
    ((kind, inner),) = item["inner"].items()
    if kind == "type_alias":
        target = find(crate, inner["type"].get("resolved_path", {}).get("id"))
        yield from members(*target) if target else ()
    if kind not in ("module", "struct", "enum", "trait", "variant"):
        return
    ids = inner.get("items", []) + inner.get("variants", [])
    if isinstance(inner.get("kind"), dict):
        (fields,) = inner["kind"].values()
        ids += fields["fields"] if isinstance(fields, dict) else [id for id in fields if id is not None]
    for id in inner.get("impls", []):
        block = crate["index"][str(id)]["inner"]["impl"]
        ids += [] if block["trait"] else block["items"]
    for id in ids:
        member = crate["index"][str(id)]
        export = member["inner"].get("use")
        if not export:
            yield member["name"], (crate, member)
        elif export["is_glob"]:
            yield from members(*find(crate, export["id"]))
        else:
            yield export["name"], find(crate, export["id"])


def print_members(path, crate, item):
    for name, found in members(crate, item):
        print(f"{path}::{name}")
        if found:
            print_members(f"{path}::{name}", *found)


print_members("kraftd", *find(CRATES["kraftd"], CRATES["kraftd"]["root"]))
