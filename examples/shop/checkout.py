"""The producers of a shop. Each takes orders, and confirms them to the customers."""

import os
from collections.abc import Iterable

from confluent_kafka import KafkaError, Message, Producer
from confluent_kafka.admin import AdminClient, NewTopic

KAFKA = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "log_level": 0}
PARTITIONS = 3


def create_topics(names: Iterable[str]) -> None:
    admin = AdminClient(KAFKA)
    for creation in admin.create_topics([NewTopic(name, PARTITIONS) for name in names]).values():
        error = creation.exception()
        if error and error.args[0].code() != KafkaError.TOPIC_ALREADY_EXISTS:
            raise error


class Checkout:
    """Is correct. It never gives up: after a timeout, librdkafka may store other messages twice, even with idempotence."""

    topic = "orders"
    settings: dict[str, object] = {"acks": "all", "enable.idempotence": True}

    def __init__(self) -> None:
        self.producer = Producer({**KAFKA, "delivery.timeout.ms": 0, **self.settings})
        self.confirmed: set[int] = set()

    def take(self, order: int) -> None:
        self.producer.produce(self.topic, str(order), partition=order % PARTITIONS, on_delivery=self.confirm)
        self.producer.poll(0)

    def confirm(self, error: KafkaError | None, message: Message) -> None:
        if error is None:
            self.confirmed.add(int(message.value()))


class GivesUp(Checkout):
    """Gives up after two minutes, as Java's producer does, and does not confirm such an order."""

    topic = "orders-with-a-timeout"
    settings = {**Checkout.settings, "delivery.timeout.ms": 120_000}


class IgnoresErrors(GivesUp):
    topic = "orders-ignoring-errors"

    def confirm(self, error: KafkaError | None, message: Message) -> None:
        self.confirmed.add(int(message.value()))


class RetriesWithoutIdempotence(Checkout):
    """These are the defaults of librdkafka."""

    topic = "orders-without-idempotence"
    settings = {"acks": "all", "enable.idempotence": False}


class WaitsOnlyForTheLeader(Checkout):
    topic = "orders-with-acks-1"
    settings = {"acks": 1}
