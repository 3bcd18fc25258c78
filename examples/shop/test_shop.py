"""Takes orders for three minutes of faults. The five tests with `wrong` in their ids should fail."""

import itertools
import subprocess
import time
from collections.abc import Iterable

import psycopg
import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

from checkout import KAFKA, PARTITIONS, Checkout, GivesUp, IgnoresErrors, RetriesWithoutIdempotence, WaitsOnlyForTheLeader, create_topics
from workers import WORKERS, CommitsFirst, HandlesAgain, Worker

Checkouts = dict[type[Checkout], Checkout]
order_ids = itertools.count()


@pytest.fixture(scope="session", autouse=True)
def checkouts() -> Checkouts:
    kinds = [Checkout, GivesUp, IgnoresErrors, RetriesWithoutIdempotence, WaitsOnlyForTheLeader]
    create_topics(kind.topic for kind in kinds)
    checkouts = {kind: kind() for kind in kinds}
    wait_for_workers(checkouts.values())
    subprocess.run(["kraftd", "chaos", "ready"], check=True)
    end = time.monotonic() + 180
    while time.monotonic() < end:
        take_order(checkouts.values())
        time.sleep(0.05)
    subprocess.run(["kraftd", "chaos", "heal"], check=True)
    wait_for_workers(checkouts.values())
    return checkouts


def take_order(checkouts: Iterable[Checkout]) -> int:
    order = next(order_ids)
    for checkout in checkouts:
        checkout.take(order)
    return order


def wait_for_workers(checkouts: Iterable[Checkout]) -> None:
    """Sends an order through each partition. If it never arrives, --timeout ends the run."""
    last = {take_order(checkouts) for _ in range(PARTITIONS)}
    for checkout in checkouts:
        checkout.producer.flush()
    while not all(last.issubset(handled_by(worker)) for worker in WORKERS):
        time.sleep(0.5)


def handled_by(worker: type[Worker]) -> list[int]:
    with psycopg.connect() as database:
        return [order for (order,) in database.execute("SELECT order_id FROM handled WHERE worker = %s", [worker.__name__])]


def stored_in(topic: str) -> list[int]:
    """Reads each partition to its end. Leaders may still move: `poll` follows them, but `get_watermark_offsets` would fail."""
    consumer = Consumer({**KAFKA, "group.id": "test", "enable.auto.commit": False, "enable.partition.eof": True})
    unfinished = set(range(PARTITIONS))
    consumer.assign([TopicPartition(topic, index, 0) for index in unfinished])
    orders = []
    while unfinished:
        message = consumer.poll()
        error = message.error()
        if error is None:
            orders.append(int(message.value()))
        elif error.code() == KafkaError._PARTITION_EOF:
            unfinished.discard(message.partition())
        else:
            raise KafkaException(error)
    consumer.close()
    return orders


def correct_and_wrong(correct: type, *wrong: type) -> pytest.MarkDecorator:
    return pytest.mark.parametrize("kind", [correct, *wrong], ids=["correct", *(f"wrong-{it.__name__}" for it in wrong)])


@correct_and_wrong(GivesUp, IgnoresErrors, WaitsOnlyForTheLeader)
def test_confirmed_orders_are_stored(kind: type[Checkout], checkouts: Checkouts) -> None:
    lost = len(checkouts[kind].confirmed.difference(stored_in(kind.topic)))
    assert lost == 0


@correct_and_wrong(Checkout, RetriesWithoutIdempotence)
def test_no_order_is_stored_twice(kind: type[Checkout]) -> None:
    orders = stored_in(kind.topic)
    repeated = len(orders) - len(set(orders))
    assert repeated == 0


@correct_and_wrong(Worker, CommitsFirst)
def test_confirmed_orders_are_handled(kind: type[Worker], checkouts: Checkouts) -> None:
    lost = len(checkouts[Checkout].confirmed.difference(handled_by(kind)))
    assert lost == 0


@correct_and_wrong(Worker, HandlesAgain)
def test_no_order_is_handled_twice(kind: type[Worker]) -> None:
    orders = handled_by(kind)
    repeated = len(orders) - len(set(orders))
    assert repeated == 0
