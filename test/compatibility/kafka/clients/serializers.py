"""Writes Avro, Protobuf and JSON Schema records with Confluent's serializers; ../schemas.ts has the expected JSON.

Usage: serializers.py BOOTSTRAP REGISTRY_URL TOPIC [prefix|header ...]
"""

import datetime
import decimal
import json
import sys
import uuid

from confluent_kafka import Producer
from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    header_schema_id_serializer,
    prefix_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.common.protobuf import decimal_pb2, decimal_to_protobuf
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, text_format, timestamp_pb2
from google.type import money_pb2

bootstrap, url, topic, *framings = sys.argv[1:]
registry = SchemaRegistryClient({"url": url})
producer = Producer({"bootstrap.servers": bootstrap})
decimal.getcontext().prec = 60
MIN, MAX = -(2**63), 2**63 - 1
PRICE = decimal.Decimal("-12345678901234567890123456789.000000001")
TIME = datetime.datetime(2026, 1, 31, 8, 0, 0, 123456, datetime.timezone.utc)


def avro(conf):
    customer = {"type": "record", "name": "shop.Customer", "fields": [{"name": "name", "type": "string"}]}
    registry.register_schema("customer", Schema(json.dumps(customer), "AVRO"))
    types = {
        "min": "long",
        "max": "long",
        "price": {"type": "bytes", "logicalType": "decimal", "precision": 38, "scale": 9},
        "at": {"type": "long", "logicalType": "timestamp-micros"},
        "day": {"type": "int", "logicalType": "date"},
        "id": {"type": "string", "logicalType": "uuid"},
        "note": ["null", "string"],
        "counts": {"type": "map", "values": "long"},
        "customer": "shop.Customer",
    }
    order = {"type": "record", "name": "shop.Order", "fields": [{"name": n, "type": t} for n, t in types.items()]}
    schema = Schema(json.dumps(order), "AVRO", [SchemaReference("shop.Customer", "customer", 1)])
    value = dict(min=MIN, max=MAX, price=PRICE, at=TIME, day=TIME.date(), id=uuid.UUID(int=1), note="tea")
    value.update(counts={"a": 2**53 - 1}, customer={"name": "Zoë"})
    return (AvroSerializer(registry, '"long"', conf=conf), MAX), (AvroSerializer(registry, schema, conf=conf), value)


def add_file(text):
    file = text_format.Parse(text, descriptor_pb2.FileDescriptorProto())
    return descriptor_pool.Default().AddSerializedFile(file.SerializeToString())


def field(number, name, kind, label="OPTIONAL"):
    kind = f'type: TYPE_MESSAGE type_name: "{kind}"' if "." in kind else f"type: TYPE_{kind.upper()}"
    return f'field {{ number: {number} name: "{name}" label: LABEL_{label} {kind} }}'


def protobuf(conf):
    customer = add_file(f"""name: "customer.proto" package: "shop" syntax: "proto3"
        message_type {{ name: "Customer" {field(1, "name", "string")} }}""")
    imports = [customer, decimal_pb2.DESCRIPTOR, timestamp_pb2.DESCRIPTOR, money_pb2.DESCRIPTOR]
    file = add_file(f"""name: "order.proto" package: "shop" syntax: "proto3"
        {" ".join(f'dependency: "{each.name}"' for each in imports)}
        message_type {{ name: "Key" {field(1, "id", "sint64")} }}
        message_type {{
          name: "Event"
          nested_type {{ name: "Ping" }}
          nested_type {{
            name: "Order"
            {field(1, "min", "int64")} {field(2, "max", "uint64")} {field(3, "price", ".confluent.type.Decimal")}
            {field(4, "at", ".google.protobuf.Timestamp")} {field(5, "fee", ".google.type.Money")}
            {field(6, "counts", ".shop.Event.Order.CountsEntry", "REPEATED")} {field(7, "customer", ".shop.Customer")}
            {field(8, "item_count", "int32")}
            nested_type {{
              name: "CountsEntry" options {{ map_entry: true }} {field(1, "key", "string")} {field(2, "value", "int64")}
            }}
          }}
        }}""")
    Key = message_factory.GetMessageClass(file.message_types_by_name["Key"])
    Order = message_factory.GetMessageClass(file.message_types_by_name["Event"].nested_types_by_name["Order"])
    value = Order(min=MIN, max=2**64 - 1, price=decimal_to_protobuf(PRICE, 9), at=TIME, counts={"a": MAX})
    value.fee.currency_code, value.fee.units, value.customer.name = "EUR", 2, "Zoë"
    return (ProtobufSerializer(Key, registry, conf), Key(id=MIN)), (ProtobufSerializer(Order, registry, conf), value)


def json_schema(conf):
    def encode(value):
        return json.dumps(value, default=str)

    key = JSONSerializer('{"title": "Key", "type": "integer"}', registry, conf=conf, json_encode=encode)
    value = JSONSerializer('{"title": "Order", "type": "object"}', registry, conf=conf, json_encode=encode)
    return (key, MAX), (value, {"min": MIN, "max": MAX, "price": PRICE})


for framing in framings:
    write_id = {"prefix": prefix_schema_id_serializer, "header": header_schema_id_serializer}[framing]
    for make in avro, protobuf, json_schema:
        name, headers = f"{topic}-{make.__name__}", []
        key, value = (
            serializer(data, SerializationContext(name, part, headers))
            for (serializer, data), part in zip(
                make({"schema.id.serializer": write_id}), (MessageField.KEY, MessageField.VALUE)
            )
        )
        producer.produce(name, value, key, partition=0, headers=headers)
sys.exit(producer.flush(30))
