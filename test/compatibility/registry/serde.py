"""Runs the jobs on standard input with Confluent's serializers; clients.long.test.ts describes them.

Usage: serde.py REGISTRY_URL
"""

import base64
import json
import sys

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, SchemaRegistryError
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, json_format, message_factory

registry = SchemaRegistryClient({"url": sys.argv[1]})


def order_class(job):
    files = descriptor_pb2.FileDescriptorSet.FromString(base64.b64decode(job["descriptors"])).file
    return message_factory.GetMessages(files)["shop.Order"]


def write(job, context):
    if job["type"] == "PROTOBUF":
        Order = order_class(job)
        data = ProtobufSerializer(Order, registry)(json_format.ParseDict(job["value"], Order()), context)
        # The deserializer finds the schema in the cache that the registration has filled.
        ProtobufDeserializer(Order, {}, registry)(data, context)
        return data
    name = job["reference"]["name"]
    referenced = Schema(job["reference"]["schema"], job["type"])
    registry.register_schema(name, referenced)
    reference = SchemaReference(name, name, registry.lookup_schema(name, referenced).version)
    schema = Schema(job["schema"], job["type"], [reference])
    serializer = AvroSerializer(registry, schema) if job["type"] == "AVRO" else JSONSerializer(schema, registry)
    return serializer(job["value"], context)


def read(job, context):
    data = base64.b64decode(job["bytes"])
    if job["type"] == "PROTOBUF":
        return json_format.MessageToDict(ProtobufDeserializer(order_class(job), {}, registry)(data, context))
    if job["type"] == "AVRO":
        return AvroDeserializer(registry)(data, context)
    return JSONDeserializer(None, schema_registry_client=registry)(data, context)


def run(job):
    context = SerializationContext(job["topic"], MessageField.VALUE)
    try:
        return read(job, context) if "bytes" in job else base64.b64encode(write(job, context)).decode()
    except SchemaRegistryError as error:
        return {"status": error.http_status_code}


json.dump([run(job) for job in json.load(sys.stdin)], sys.stdout)
