# Creates a table with librdkafka's admin client: create_table.py BOOTSTRAP NAME
import sys

from confluent_kafka.admin import AdminClient, NewTopic

bootstrap, name = sys.argv[1:]
admin = AdminClient({"bootstrap.servers": bootstrap})
admin.create_topics([NewTopic(name, config={"logloom.table": "true"})])[name].result()
