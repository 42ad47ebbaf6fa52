"""Drives Confluent's serializers against three registry URLs, and prints each value as TOPIC DATA HEADER in hexadecimal."""

import json
import sys
from typing import Any

from confluent_kafka.schema_registry import Schema, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, text_format

AVRO = json.dumps({"type": "record", "name": "Letter", "fields": [{"name": "to", "type": {"type": "string"}}]})
JSON = json.dumps({"title": "Letter", "type": "object", "properties": {"to": {"type": "string"}}})
SEAL = 'name: "seal.proto" package: "castle" syntax: "proto3" message_type { name: "Seal" }'
LETTER = """name: "letter.proto" package: "castle" syntax: "proto3" dependency: "seal.proto"
message_type { name: "Envelope" field { name: "seal" number: 1 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".castle.Seal" } }
message_type { name: "Letter" field { name: "to" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING } }"""


def letter_class() -> Any:
    pool = descriptor_pool.DescriptorPool()
    for text in (SEAL, LETTER):
        pool.AddSerializedFile(text_format.Parse(text, descriptor_pb2.FileDescriptorProto()).SerializeToString())
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("castle.Letter"))


def round_trip(topic: str, value: Any, serializer: Any, deserializer: Any) -> None:
    headers: list[tuple[str, bytes]] = []
    context = SerializationContext(topic, MessageField.VALUE, headers)
    data = serializer(value, context)
    assert deserializer(data, context) == value, topic
    print(topic, data.hex(), *(header.hex() for _, header in headers))


def main(urls: list[str]) -> None:
    letter = letter_class()
    lookup = {"auto.register.schemas": False}
    configurations: dict[str, tuple[str, dict[str, Any]]] = {
        "auto": ("", {}),
        "normalized": ("", {"normalize.schemas": True}),
        "header": ("", {"schema.id.serializer": header_schema_id_serializer}),
        "context": ("/contexts/.python", {}),
    }
    for name, (path, conf) in configurations.items():
        # The first node registers. The second must find the same schemas, as written and as the latest version.
        for url, more in ((urls[0], {}), (urls[1], lookup), (urls[1], lookup | {"use.latest.version": True})):
            writer, reader = SchemaRegistryClient({"url": url + path}), SchemaRegistryClient({"url": urls[2] + path})
            value = {"to": "the castle"}
            round_trip(f"py-{name}-avro", value, AvroSerializer(writer, AVRO, conf=conf | more), AvroDeserializer(reader))
            round_trip(f"py-{name}-json", value, JSONSerializer(JSON, writer, conf=conf | more), JSONDeserializer(None, schema_registry_client=reader))
            serializer = ProtobufSerializer(letter, writer, conf | more)
            round_trip(f"py-{name}-protobuf", letter(to="the castle"), serializer, ProtobufDeserializer(letter, {}, reader))

    client, subject = SchemaRegistryClient({"url": urls[1]}), "py-auto-avro-value"
    assert client.get_versions(subject) == [1]
    client.set_compatibility(subject, "FULL")
    assert client.get_compatibility(subject) == "FULL"
    assert not client.test_compatibility(subject, Schema('"int"', "AVRO"))
    try:
        client.register_schema(subject, Schema('"int"', "AVRO"))
        raise AssertionError("an incompatible schema was registered")
    except SchemaRegistryError as error:
        assert error.http_status_code == 409
    client.register_schema("py-deleted", Schema('"int"', "AVRO"))
    assert client.delete_subject("py-deleted") == [1]
    assert "py-deleted" not in client.get_subjects()


if __name__ == "__main__":
    main(sys.argv[1:])
