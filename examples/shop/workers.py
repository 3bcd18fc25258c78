"""The consumers of a shop, as one service. Each writes the orders that it has handled to PostgreSQL."""

import threading
import time
from contextlib import suppress

import psycopg
from confluent_kafka import Consumer, KafkaException

from checkout import KAFKA, Checkout, create_topics


class Worker:
    """Is correct. It commits after its work, and recognises an order that it reads again."""

    insert = "INSERT INTO handled (worker, order_id, once) VALUES (%s, %s, true) ON CONFLICT DO NOTHING"

    def __init__(self) -> None:
        self.name = type(self).__name__
        self.database = psycopg.connect(autocommit=True)
        self.consumer = Consumer({**KAFKA, "group.id": self.name, "auto.offset.reset": "earliest", "enable.auto.commit": False})

    def run(self) -> None:
        self.consumer.subscribe([Checkout.topic])
        while True:
            if orders := [int(it.value()) for it in self.consumer.consume(500, 0.01) if not it.error()]:
                self.handle(orders)

    def handle(self, orders: list[int]) -> None:
        self.work(orders)
        self.commit()

    def work(self, orders: list[int]) -> None:
        for order in orders:
            # A batch takes half a second, as if another service were called.
            time.sleep(0.5 / len(orders))
            self.database.execute(self.insert, (self.name, order))

    def commit(self) -> None:
        # After a failure, the next owner of the partitions reads these orders again.
        with suppress(KafkaException):
            self.consumer.commit(asynchronous=False)


class HandlesAgain(Worker):
    insert = "INSERT INTO handled (worker, order_id) VALUES (%s, %s)"


class CommitsFirst(Worker):
    def handle(self, orders: list[int]) -> None:
        self.commit()
        self.work(orders)


WORKERS = [Worker, HandlesAgain, CommitsFirst]

if __name__ == "__main__":
    create_topics([Checkout.topic])
    for worker in WORKERS:
        threading.Thread(target=worker().run).start()
