"""Writes each case in a file with Confluent's serializers, and checks that they read Barnabas's records as the same value.

The arguments are a registry URL and the file. Each record is printed in hexadecimal.
"""

import base64
import json
import sys
from pathlib import Path
from typing import Any

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory


def message_class(case: dict[str, Any]) -> Any:
    pool = descriptor_pool.DescriptorPool()
    for name, text in (("wax.proto", case["Import"]), ("event.proto", case["Schema"])):
        file = descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(text))
        file.name = name
        pool.AddSerializedFile(file.SerializeToString())
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(case["Message"]))


def main(url: str, path: str) -> None:
    # A client caches the text that a registration returns, which its deserializer would take for a descriptor.
    client, reader = SchemaRegistryClient({"url": url}), SchemaRegistryClient({"url": url})
    for case in json.loads(Path(path).read_text()):
        value = json.loads(case["JSON"])
        if case["Type"] == "PROTOBUF":
            kind = message_class(case)
            value = json_format.ParseDict(value, kind())
            write, read = ProtobufSerializer(kind, client), ProtobufDeserializer(kind, {}, reader)
        elif case["Type"] == "AVRO":
            write, read = AvroSerializer(client, Schema(case["Schema"], "AVRO", [SchemaReference("Seal", "Seal", 1)])), AvroDeserializer(reader)
        else:
            write, read = JSONSerializer(case["Schema"], client), JSONDeserializer(None, schema_registry_client=reader)
        context = SerializationContext(case["Topic"], MessageField.KEY, [])
        data = write(value, context)
        if case["Ours"]:
            assert read(bytes.fromhex(case["Ours"]), context) == read(data, context), case
        print(data.hex())


if __name__ == "__main__":
    main(*sys.argv[1:])
