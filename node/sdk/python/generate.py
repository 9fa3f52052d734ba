"""Generates `types.py` and `services.py` from the API's OpenAPI document.

The arguments are the document's path and the folder to write to. datamodel-code-generator writes the types, and this
script writes one method for each operation. `UPDATE=1 tests/sdk/run python` runs it.
"""

import json
import re
import subprocess
import sys
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path
from typing import Any

HEADER = "# Generated from the OpenAPI document. To update this file, run `UPDATE=1 tests/sdk/run python`."
Json = dict[str, Any]
# The application chooses the values of these fields.
ID_FIELDS = {"api_key", "destination", "idempotency_key", "ordering_key", "request_id", "route", "tenant"}


@dataclass
class Method:
    """One method of a service. `operation` is the source code of its `Operation`."""

    name: str
    summary: str
    operation: str
    request: str
    response: str
    items: tuple[str, str] | None
    """The field and the type of a list's items."""
    has_pages: bool


def snake_case(name: str) -> str:
    return re.sub("(?<=[a-z])(?=[A-Z])", "_", name).lower()


def schema_name(schema: Json) -> str:
    return str(schema["$ref"].rpartition("/")[2])


def request_schema(bindings: list[tuple[str, str, Json]], schemas: Json) -> Json:
    """Merges the fields of an operation's path, query and body. A field that is in all of its paths is required."""
    _, _, operation = bindings[0]
    fields = {
        parameter["name"]: parameter["schema"] | {"description": parameter.get("description", "")}
        for parameter in operation.get("parameters", [])
        if parameter["in"] != "header" and not parameter["name"].startswith("consistency.")
    }
    if "consistency" in fields:
        fields["consistency"] = {"$ref": "#/components/schemas/ConsistencyInput"}
    required = [name for name in fields if all(f"{{{name}}}" in path for path, _, _ in bindings)]
    if body := operation.get("requestBody"):
        schema = body["content"]["application/json"]["schema"]
        if "$ref" in schema:
            fields = schemas[schema_name(schema)].get("properties", {}) | fields
        else:
            forms = [schema, {"type": "string"}, {"type": "string", "format": "binary"}]
            fields["document"] = {"anyOf": forms, "description": body["description"]}
            required.append("document")
    return {"type": "object", "properties": fields, "required": required}


def read_services(document: Json) -> dict[str, list[Method]]:
    """Returns each service's methods, and adds the types of their arguments to the document."""
    schemas = document["components"]["schemas"]
    # An operation whose ID ends in a digit is another path of the operation without the digit.
    operations = defaultdict(list)
    for path, verbs in document["paths"].items():
        for verb, operation in verbs.items():
            operations[operation["operationId"].rstrip("0123456789")].append((path, verb.upper(), operation))
    services = defaultdict(list)
    for identifier, bindings in sorted(operations.items()):
        service, name = identifier.split("_")
        # The client's own `publish` and `publish_batch` replace this service.
        if service == "Publisher":
            continue
        bindings.sort(key=lambda binding: -binding[0].count("{"))
        _, verb, operation = bindings[0]
        request = f"{service}{name}Arguments"
        schemas[request] = request_schema(bindings, schemas)
        fields = schemas[request]["properties"]
        response = schema_name(operation["responses"]["200"]["content"]["application/json"]["schema"])
        arguments = [repr(verb), repr(tuple(path for path, _, _ in bindings))]
        if "request_id" in fields:
            arguments.append("has_request_id=True")
        if "consistency" in fields and verb == "GET":
            arguments.append("has_consistency=True")
        if "document" in schemas[request]["required"]:
            arguments.append("has_document=True")
        items = None
        if name.startswith("List"):
            properties = schemas[response]["properties"].items()
            (items,) = [(key, schema_name(it["items"])) for key, it in properties if "$ref" in it.get("items", {})]
        has_pages = "page_token" in fields
        method = "import_" if name == "Import" else snake_case(name)
        source = f"Operation({', '.join(arguments)})"
        services[service].append(Method(method, operation["summary"], source, request, response, items, has_pages))
    return services


def widen(name: str, schema: Json) -> Json:
    """Adds the other forms that the client or the node accepts to the schema of a request's field."""
    if "properties" in schema:
        return schema | {"properties": {key: widen(key, field) for key, field in schema["properties"].items()}}
    if "anyOf" in schema:
        return schema | {"anyOf": [widen(name, form) for form in schema["anyOf"]]}
    duration = {"type": "string", "customTypePath": "datetime.timedelta"}
    forms: list[Json]
    if schema.get("format") == "date-time":
        forms = [{"type": "string", "customTypePath": "datetime.datetime"}]
    elif "1.5s" in schema.get("examples", []):
        forms = [duration]
    elif "1.5s" in schema.get("items", {}).get("examples", []):
        forms = [{"type": "array", "items": duration}]
    elif name in ID_FIELDS and schema.get("type") == "string":
        forms = [{"type": "integer"}, {"type": "string", "customTypePath": "uuid.UUID"}]
    elif schema.get("$ref", "").endswith("/LabelsInput"):
        forms = [{"type": "object", "additionalProperties": {"type": "string"}}]
    else:
        return schema
    # The generator would declare an alias for each form that has constraints.
    plain = {key: schema[key] for key in ("$ref", "type", "items") if key in schema}
    return {"anyOf": [plain, *forms], "description": schema.get("description", "")}


def method_source(method: Method, prefix: str) -> str:
    result, call = f"types.{method.response}", f"self._transport.call({method.operation}, request, timeout)"
    keyword = "def"
    if method.items:
        result = f"{prefix}Pages[{result}, types.{method.items[1]}]"
        call = f"{prefix}Pages(self._transport, {method.operation}, request, timeout, {method.items[0]!r})"
    elif method.has_pages:
        call = f"{prefix}Pages[{result}, object](self._transport, {method.operation}, request, timeout).pages()"
        result = f"{prefix}Iterator[{result}]"
    elif prefix:
        keyword, call = "async def", f"cast({result}, await {call})"
    else:
        call = f"cast({result}, {call})"
    parameters = f"self, *, timeout: Seconds | None = None, **request: Unpack[types.{method.request}]"
    return f'''
    {keyword} {method.name}({parameters}) -> {result}:
        """{method.summary}."""
        return {call}
'''


def services_source(services: dict[str, list[Method]]) -> str:
    source = f'''{HEADER}
"""The API's services, which are attributes of the clients."""

from collections.abc import AsyncIterator, Iterator
from typing import Unpack, cast

from . import types
from ._operation import Operation
from ._pages import AsyncPages, Pages
from ._transport import AsyncTransport, Transport
from ._values import Seconds
'''
    for prefix in ("", "Async"):
        constructor = f"    def __init__(self, transport: {prefix}Transport) -> None:\n"
        constructor += "        self._transport = transport\n"
        for service, methods in services.items():
            source += f"class {prefix}{service}:\n{constructor}"
            source += "".join(method_source(method, prefix) for method in methods)
        source += f"class {prefix}Services:\n{constructor}"
        source += "".join(f"        self.{snake_case(name)} = {prefix}{name}(transport)\n" for name in services)
    return source


def main(document_path: str, folder: str) -> None:
    document = json.loads(Path(document_path).read_text())
    types, services = Path(folder, "types.py"), Path(folder, "services.py")
    services.write_text(services_source(read_services(document)))
    schemas = document["components"]["schemas"]
    # `portal_link` takes its arguments from the schema of the body.
    inputs = [name for name in schemas if name.endswith(("Arguments", "Input", "CreatePortalLinkRequest"))]
    schemas |= {name: widen(name, schemas[name]) for name in inputs}
    generator = [
        *(sys.executable, "-m", "datamodel_code_generator", "--input-file-type", "openapi", "--output", str(types)),
        *("--output-model-type", "typing.TypedDict", "--target-python-version", "3.11", "--formatters", "builtin"),
        *("--use-field-description", "--use-schema-description", "--enum-field-as-literal", "all"),
        *("--no-use-closed-typed-dict", "--custom-file-header", HEADER),
    ]
    subprocess.run(generator, input=json.dumps(document), text=True, check=True)
    ruff = [sys.executable, "-m", "ruff", "format", "--quiet", "--no-cache", "--isolated", "--line-length", "120"]
    subprocess.run([*ruff, types, services], check=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
