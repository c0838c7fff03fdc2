# librdkafka for the recovery test. driver.ts describes the commands.

import os
import sys
import threading

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

common = {"bootstrap.servers": sys.argv[1]}
producers = {}


def write(line):
    os.write(1, f"{line}\n".encode())


def open_producer(name, mode):
    config = {**common, "enable.idempotence": mode != "plain"}
    if mode == "transactional":
        config.update({"transactional.id": name, "transaction.timeout.ms": 600_000})
    producers[name] = Producer(config)
    if mode == "transactional":
        producers[name].init_transactions()


def send(name, topic, value):
    errors = []
    producers[name].produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    producers[name].flush()
    if errors[0] is not None:
        raise KafkaException(errors[0])


def send_offset(name, group_id):
    consumer = Consumer({"group.id": group_id})
    group = consumer.consumer_group_metadata()
    consumer.close()
    producers[name].send_offsets_to_transaction([TopicPartition(name, 0, 1)], group)


def consume(name, mode):
    protocol = "consumer" if mode == "consumer" else "classic"
    consumer = Consumer({**common, "group.id": name, "group.protocol": protocol, "auto.offset.reset": "earliest"})
    if mode == "assign":
        consumer.assign([TopicPartition(name, 0)])
    else:
        consumer.subscribe([name])
    while True:
        message = consumer.poll()
        if message.error() is None:
            write(f"{name} record {message.value().decode()}")
        elif message.error().fatal():
            raise KafkaException(message.error())
        else:
            print(name, message.error(), file=sys.stderr)


verbs = {
    "open": open_producer,
    "consume": consume,
    "send": send,
    "offset": send_offset,
    "begin": lambda name: producers[name].begin_transaction(),
    "commit": lambda name: producers[name].commit_transaction(),
    "abort": lambda name: producers[name].abort_transaction(),
}


def respond(request, verb, *args):
    try:
        verbs[verb](*args)
        write(f"{request} ok")
    except KafkaException as exception:
        error = exception.args[0]
        # A delivery report does not say whether the transaction can be aborted.
        is_abortable = error.txn_requires_abort() or (verb == "send" and not error.fatal())
        write(f"{request} {'abortable' if is_abortable else 'fatal'} {error}")
    except Exception as exception:
        write(f"{request} fatal {exception!r}")


for command in sys.stdin:
    threading.Thread(target=respond, args=command.split()).start()
os._exit(0)
