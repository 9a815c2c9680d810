"""What code outside of the workspace can rely on in a revision, and what of that a later revision breaks.

An item with `#[doc(hidden)]`, and everything in such a module, is internal and left out, unless promised.txt lists it.
Every other signature must stay. A list that such code has to give in full, like the fields of a literal, must not grow either.
"""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from rustdoc import Json

# A module and a function may have the same path, so a name is a path and a namespace.
Name = tuple[str, str]

VALUE_KINDS = {"function", "constant", "static"}

# How rustdoc writes the attribute that marks an item as internal.
HIDDEN = {"other": "#[doc(hidden)]"}


def kind_and_body(item: Json) -> tuple[str, Any]:
    [(kind, body)] = item["inner"].items()
    return kind, body


def field_ids(body: Json) -> list[int]:
    """The fields of a struct or a variant."""
    if isinstance(body["kind"], str):
        return []
    [fields] = body["kind"].values()
    return list(fields["fields"] if isinstance(fields, dict) else fields)


def named_items(value: Any) -> Iterator[int]:
    if isinstance(value, list):
        for part in value:
            yield from named_items(part)
    elif isinstance(value, dict):
        if "id" in value:
            yield value["id"]
        yield from named_items(list(value.values()))


class Api:
    """The merged description of a revision."""

    def __init__(self, file: Path, listed: set[str]) -> None:
        merged = json.loads(file.read_bytes())
        self.items: dict[int, Json] = {int(number): item for number, item in merged["index"].items()}
        self.summaries: dict[int, Json] = {int(number): summary for number, summary in merged["paths"].items()}
        self.crates = {name for name, _ in self.exports(merged["root"])}
        # Short paths first: findings use the first path of an item.
        exported = dict(sorted(self.walk(merged["root"], ""), key=lambda entry: (entry[0][0].count(":"), entry[0])))
        self.listed = listed
        self.public = self.without_internal(exported)
        internal = set(exported.values()) - set(self.public.values())

        # An implementation can be in another crate than the types that it names. Those for private or internal items promise nothing.
        self.impls: dict[int, list[Json]] = {}
        for item in self.items.values():
            if impl := item["inner"].get("impl"):
                ours = [number for number in named_items([impl["for"], impl["trait"]]) if number in self.items]
                if all(self.items[number]["visibility"] == "public" and number not in internal for number in ours):
                    for number in ours if impl["trait"] else ours[:1]:
                        self.impls.setdefault(self.unalias(number), []).append(impl)

        # What identifies a type in a signature: a public path if it is ours and has one. Private modules do not count.
        self.labels = {}
        for number, summary in self.summaries.items():
            crate = "_" if number in self.items else summary["path"][0]
            self.labels[number] = f"{crate}::{summary['path'][-1]}"
        for (path, _), number in reversed(self.public.items()):
            if number in self.items:
                self.labels[number] = path

    def is_internal(self, number: int, path: str) -> bool:
        return HIDDEN in self.items.get(number, {}).get("attrs", []) and path not in self.listed

    def without_internal(self, exported: dict[Name, int]) -> dict[Name, int]:
        """The promised paths. In `exported`, a module must come before its contents."""
        promised: dict[Name, int] = {}
        for (path, namespace), number in exported.items():
            module = path.rpartition("::")[0]
            if (not module or (module, "type") in promised) and not self.is_internal(number, path):
                promised[path, namespace] = number
        return promised

    def methods(self, number: int, path: str) -> set[str]:
        """The names of the promised methods and constants of a type, without those of its traits."""
        members = [member for impl in self.impls.get(number, []) if not impl["trait"] for member in impl["items"]]
        names = {member: self.items[member]["name"] for member in members if self.items[member]["visibility"] == "public"}
        return {name for member, name in names.items() if not self.is_internal(member, f"{path}::{name}")}

    def exports(self, module: int) -> dict[Name, int]:
        exported: dict[Name, int] = {}
        from_globs: dict[Name, int] = {}
        shadowed = set()
        _, content = kind_and_body(self.items[module])

        for number in content.get("items", content.get("variants")):
            item = self.items[number]
            kind, body = kind_and_body(item)
            is_public = item["visibility"] == "public" or kind == "variant"

            if kind == "use" and body["is_glob"]:
                if not is_public:
                    continue
                if body["id"] not in self.items:
                    raise SystemExit(f"cannot check what `pub use {body['source']}::*` exports")
                for name, target in self.exports(body["id"]).items():
                    # A name with two meanings cannot be used.
                    if from_globs.setdefault(name, target) != target:
                        shadowed.add(name)
                continue

            word = item["name"]
            if kind == "use":
                word = body["name"]
                number = body["id"]
                kind = self.summaries.get(number, {}).get("kind", kind)
            name = (word, "value" if kind in VALUE_KINDS else "type")
            shadowed.add(name)
            if is_public:
                exported[name] = number

        return {name: target for name, target in from_globs.items() if name not in shadowed} | exported

    def unalias(self, number: int) -> int:
        """`type Old = New` is as good as a re-export of a struct with named fields. It cannot construct other structs."""
        alias = self.items.get(number, {}).get("inner", {}).get("type_alias")
        target = alias["type"].get("resolved_path") if alias else None
        if not target or target["args"] or target["id"] not in self.items:
            return number

        kind, body = kind_and_body(self.items[target["id"]])
        return int(target["id"]) if kind == "struct" and shape(body) == "plain" else number

    def walk(self, module: int, prefix: str) -> Iterator[tuple[Name, int]]:
        for (word, namespace), number in self.exports(module).items():
            yield (prefix + word, namespace), self.unalias(number)
            if number not in self.items:
                if number not in self.summaries or self.summaries[number]["path"][0] in self.crates:
                    raise SystemExit(f"cannot check {prefix}{word}: its definition was not found")
            elif "module" in self.items[number]["inner"]:
                yield from self.walk(number, f"{prefix}{word}::")

    def spell(self, value: Any, parameters: dict[str, str]) -> str:
        """A text for a part of a signature, which does not depend on imports, type aliases or the use of `Self`."""
        if isinstance(value, list):
            return ", ".join(self.spell(part, parameters) for part in value)
        if not isinstance(value, dict):
            return str(value)

        if "generic" in value:
            return parameters.get(value["generic"], str(value["generic"]))
        if "tuple" in value:
            return f"({self.spell(value['tuple'], parameters)})"
        if "path" in value:
            return self.spell_path(value, parameters)
        if value.get("kind", {}).get("type", {}).get("is_synthetic"):
            return "impl"  # The parameter of the function has its bounds.

        parts = []
        for key, part in value.items():
            if part:
                text = self.spell(part, parameters)
                parts.append(text if key in ("resolved_path", "type", "primitive", "angle_bracketed", "args") else f"{key}({text})")
        return " ".join(parts)

    def spell_path(self, path: Json, parameters: dict[str, str]) -> str:
        if alias := self.items.get(path["id"], {}).get("inner", {}).get("type_alias"):
            arguments = path["args"]["angle_bracketed"]["args"] if path["args"] else []
            given = [argument["type"] for argument in arguments if "type" in argument]
            bound = {}
            for parameter in alias["generics"]["params"]:
                if "type" in parameter["kind"]:
                    bound[parameter["name"]] = self.spell(given.pop(0) if given else parameter["kind"]["type"]["default"], parameters)
            return self.spell(alias["type"], bound)

        label = self.labels.get(path["id"], str(path["path"]))
        return f"{label}<{self.spell(path['args'], parameters)}>" if path["args"] else label

    def members(self, number: int) -> list[int]:
        """The public fields, variants or items of a trait."""
        kind, body = kind_and_body(self.items[number])
        if kind == "struct":
            return [field for field in field_ids(body) if self.items[field]["visibility"] == "public"]
        if kind == "variant":
            return field_ids(body)
        if kind == "enum":
            return list(body["variants"])
        if kind == "trait":
            return list(body["items"])
        return []

    def is_exhaustive(self, number: int) -> bool:
        """Whether other crates can build or match it by listing all its fields or variants."""
        kind, body = kind_and_body(self.items[number])
        if kind not in ("struct", "variant", "enum") or "non_exhaustive" in self.items[number]["attrs"]:
            return False
        return kind == "enum" or self.members(number) == field_ids(body)

    def lacks_default(self, trait_item: int) -> bool:
        kind, body = kind_and_body(self.items[trait_item])
        return not body[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[kind]]


class Promises:
    """Those of one item, with its members and implementations."""

    def __init__(self, api: Api, number: int, path: str) -> None:
        self.api = api
        # Paths with their signatures. A generic type can have several methods of one name.
        self.signatures: set[tuple[str, str]] = set()
        # What a literal, a `match` or an implementation of a trait has to list.
        self.lists: dict[str, set[str]] = {}

        if number in api.items:
            self.add_item(number, path, {})
        else:
            self.signatures.add((path, api.labels[number]))

    def add_item(self, number: int, path: str, parameters: dict[str, str]) -> None:
        kind, body = kind_and_body(self.api.items[number])
        self.signatures.add((path, f"{kind} {self.api.spell(signature(kind, body, path), parameters)}"))
        if kind == "function" and body["header"]["is_const"]:
            self.signatures.add((f"const fn {path}", ""))
        if kind == "trait" and body["is_dyn_compatible"]:
            self.signatures.add((f"dyn {path}", ""))

        if kind in ("struct", "enum"):
            parameters = {"Self": self.api.labels[number]}
        separator = "." if kind in ("struct", "variant") else "::"
        members = {member: path + separator + self.api.items[member]["name"] for member in self.api.members(number)}
        for member, member_path in members.items():
            self.add_item(member, member_path, parameters)

        if kind == "trait":
            self.lists[path] = {member_path for member, member_path in members.items() if self.api.lacks_default(member)}
        elif self.api.is_exhaustive(number):
            self.lists[path] = set(members.values())
            self.signatures.add((f"exhaustive {path}", shape(body)))

        for impl in self.api.impls.get(number, []):
            self.add_impl(impl, path)

    def add_impl(self, impl: Json, path: str) -> None:
        parameters = {"Self": self.api.spell(impl["for"], {})}
        bounds = self.api.spell(impl["generics"], parameters)
        if impl["trait"]:
            path = f"<{parameters['Self']} as {self.api.spell(impl['trait'], parameters)}>"
            self.signatures.add((path, bounds))

        for number in impl["items"]:
            member = self.api.items[number]
            if not impl["trait"] and self.api.is_internal(number, f"{path}::{member['name']}"):
                continue
            if member["visibility"] == "public" or "assoc_type" in member["inner"]:
                self.add_item(number, f"{path}::{member['name']}", parameters)
            if member["visibility"] == "public" and has_type_parameters(impl):
                self.signatures.add((f"bounds of {path}::{member['name']}", bounds))


def has_type_parameters(impl: Json) -> bool:
    return any("type" in parameter["kind"] for parameter in impl["generics"]["params"])


def shape(body: Json) -> str:
    """Tells `A`, `A()` and `A {}` apart."""
    kind = body.get("kind", "")
    return kind if isinstance(kind, str) else str(*kind)


def signature(kind: str, body: Json, path: str) -> Json:
    if kind in ("union", "macro", "proc_macro", "extern_crate", "trait_alias"):
        raise SystemExit(f"cannot check {path}: {__file__} has no rules for the kind {kind}")
    if kind == "struct_field":
        return body
    if kind == "function":
        inputs = body["sig"]["inputs"]
        return {
            "async": body["header"]["is_async"],
            "unsafe": body["header"]["is_unsafe"],
            "abi": body["header"]["abi"],
            "method": "self" in dict(inputs),
            "takes": [input_type for _, input_type in inputs],
            "returns": body["sig"]["output"],
            "generics": body["generics"],
        }
    return {key: body.get(key) for key in ("type", "generics", "bounds", "is_unsafe", "is_mutable")}


def differences(old: Promises, new: Promises) -> Iterator[tuple[str, str]]:
    current = dict(new.signatures)
    for path, before in old.signatures - new.signatures:
        if path in current:
            yield f"changed: {path}", f"\n    was: {before}\n    is:  {current[path]}"
        else:
            yield f"lost: {path}", ""

    for path, members in old.lists.items():
        for member in new.lists.get(path, set()) - members:
            yield f"added: {member}", ""


def unlisted_additions(old: Api, new: Api) -> Iterator[str]:
    """The paths of new items and methods that are neither marked as internal nor listed as promised."""
    paths: dict[int, list[Name]] = {}
    for name, number in new.public.items():
        if number in new.items:
            paths.setdefault(number, []).append(name)

    for number, names in paths.items():
        # The aliases in compat/ give an item further paths. The report uses one in the crate that defines the item.
        crate = new.summaries[number]["path"][0]
        spellings = sorted((path for path, _ in names), key=lambda path: path.split("::")[0] != crate)

        additions = [""]
        if released := next((name for name in names if name in old.public), None):
            methods = new.methods(number, released[0]) - old.methods(old.public[released], released[0])
            additions = [f"::{method}" for method in methods]

        for addition in additions:
            if not any(path + addition in new.listed for path in spellings):
                yield spellings[0] + addition


def compare(old: Api, new: Api) -> dict[str, str]:
    """The breaks, each with details for the reader."""
    # A type is the same as before if its old path leads to it. It keeps that path as its label, so that findings survive a move.
    kept = [(name, number) for name, number in old.public.items() if number in old.items and name in new.public]
    for name, _ in reversed(kept):
        if new.public[name] in new.items:
            new.labels[new.public[name]] = name[0]
    for name, number in reversed(kept):
        old.labels[number] = new.labels[new.public[name]]

    breaks = {}
    successors: dict[int, int] = {}
    for name, number in old.public.items():
        path, _ = name
        if name not in new.public:
            breaks[f"lost: {path}"] = ""
        elif successors.get(number) != new.public[name]:
            if number in successors and old.summaries[number]["kind"] in ("struct", "enum", "trait"):
                breaks[f"split: {path}"] = f" is no longer the same type as {old.labels[number]}"
                continue
            successors.setdefault(number, new.public[name])
            breaks.update(differences(Promises(old, number, path), Promises(new, new.public[name], path)))
    return breaks
