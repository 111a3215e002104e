"""Runs squall's `set` workload on one Kafka partition, with librdkafka.

    client.py create BROKERS REPLICAS [TOPIC_SETTING=VALUE]...
    client.py serve BROKERS [PRODUCER_SETTING=VALUE]...

An `add` produces one record. A `read` consumes the partition up to its high watermark.
"""

import json
import sys
import threading
import time
from functools import partial

from confluent_kafka import (
    Consumer,
    KafkaError,
    KafkaException,
    Message,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, NewTopic

TOPIC = "events"
READ_TIMEOUT_SECONDS = 2.0
CONNECTION = {
    "reconnect.backoff.max.ms": "500",
    "socket.connection.setup.timeout.ms": "1000",
    "socket.timeout.ms": "1500",
    "topic.metadata.refresh.interval.ms": "1000",
    "log_level": "2",
}
# A broker returns these before it appends the record. NOT_LEADER_FOR_PARTITION is not among
# them: a leader that is deposed while it waits for its followers returns it too.
REJECTIONS = {KafkaError.NOT_ENOUGH_REPLICAS}

output_lock = threading.Lock()


def respond(request: int, outcome: str, value: object) -> None:
    with output_lock:
        print(json.dumps({"id": request, outcome: value}), flush=True)


def create_topic(brokers: str, replicas: int, settings: dict[str, str]) -> None:
    """Creates the topic on the brokers 1 to `replicas`, with broker 1 as its leader."""
    admin = AdminClient({**CONNECTION, "bootstrap.servers": brokers})
    while len(admin.list_topics(timeout=10).brokers) < replicas:
        time.sleep(0.2)
    assignment = [list(range(1, replicas + 1))]
    topic = NewTopic(TOPIC, 1, replica_assignment=assignment, config=settings)
    admin.create_topics([topic], operation_timeout=10)[TOPIC].result()


def report_delivery(request: int, error: KafkaError | None, _record: Message) -> None:
    if error is None:
        respond(request, "ok", None)
    else:
        respond(request, "fail" if error.code() in REJECTIONS else "unknown", error.name())


def consume_partition(consumer: Consumer) -> list[int]:
    partition = TopicPartition(TOPIC, 0, 0)
    watermarks = consumer.get_watermark_offsets(partition, timeout=READ_TIMEOUT_SECONDS)
    if watermarks is None:
        raise KafkaException(KafkaError(KafkaError._TIMED_OUT))
    consumer.assign([partition])
    values: list[int] = []
    position = 0
    while position < watermarks[1]:
        record = consumer.poll(READ_TIMEOUT_SECONDS)
        if record is None:
            raise KafkaException(KafkaError(KafkaError._TIMED_OUT))
        if record.error():
            raise KafkaException(record.error())
        values.append(int(record.value()))
        position = record.offset() + 1
    return values


def read(request: int, brokers: str) -> None:
    consumer = Consumer(
        {
            **CONNECTION,
            "bootstrap.servers": brokers,
            "group.id": "readers",
            "enable.auto.commit": "false",
            "auto.offset.reset": "error",
        }
    )
    try:
        respond(request, "ok", consume_partition(consumer))
    except KafkaException as exception:
        respond(request, "fail", exception.args[0].name())
    finally:
        consumer.close()


def dispatch_deliveries(producer: Producer) -> None:
    while True:
        producer.poll(60)


def serve(brokers: str, settings: dict[str, str]) -> None:
    producer = Producer({**CONNECTION, "bootstrap.servers": brokers, "retries": "0", **settings})
    threading.Thread(target=dispatch_deliveries, args=(producer,), daemon=True).start()
    for line in sys.stdin:
        request = json.loads(line)
        if request["op"] == "add":
            on_delivery = partial(report_delivery, request["id"])
            producer.produce(TOPIC, str(request["value"]), partition=0, on_delivery=on_delivery)
        elif request["op"] == "read":
            threading.Thread(target=read, args=(request["id"], brokers), daemon=True).start()
        else:
            sys.exit(f"unsupported operation: {line}")


def parse_settings(arguments: list[str]) -> dict[str, str]:
    return dict(argument.split("=", 1) for argument in arguments)


def main() -> None:
    match sys.argv[1:]:
        case ["create", brokers, replicas, *settings]:
            create_topic(brokers, int(replicas), parse_settings(settings))
        case ["serve", brokers, *settings]:
            serve(brokers, parse_settings(settings))
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
