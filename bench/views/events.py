"""Generates an online auction with the proportions, skew and record sizes of Nexmark.

Event times are one millisecond apart, so `ts` breaks every tie. Nexmark's default rate is ten times as high, which
would put a run of this size into a few windows.
"""

import json
import math
import random
import string
from collections.abc import Iterator
from typing import Any

Row = dict[str, Any]

# The columns of each topic. A TIMESTAMP is written as milliseconds since 1970.
COLUMNS = {
    "persons": "id BIGINT, name STRING, email STRING, card STRING, city STRING, state STRING, ts TIMESTAMP, "
    "padding STRING",
    "auctions": "id BIGINT, item STRING, details STRING, opening BIGINT, reserve BIGINT, ts TIMESTAMP, "
    "expires TIMESTAMP, seller BIGINT, category BIGINT, padding STRING",
    "bids": "auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, ts TIMESTAMP, padding STRING",
    "labels": "id BIGINT, label STRING",
}
LABELS = 10_000
MIDNIGHT_MS = 1_767_225_600_000
# A record's own timestamp is this much later than its event time.
ARRIVAL_DELAY_MS = 250
SESSION_GAP_MS = 10_000

# Of 50 events, 1 is a person, 3 are auctions, and 46 are bids.
CYCLE, AUCTIONS_PER_CYCLE = 50, 3
OPEN_AUCTIONS, ACTIVE_PERSONS = 100, 1_000
# References can precede the person or auction by this many IDs.
LEAD = 10
# One in this many persons or auctions is hot, until the next one replaces it.
HOT_EVERY = 100
HOT_AUCTION_SHARE, HOT_PERSON_SHARE, BIG_CHANNEL_SHARE = 0.5, 0.75, 0.5
BIG_CHANNELS = ["Apple", "Google", "Facebook", "Baidu"]
SMALL_CHANNELS = 10_000
# Brings the mean payload to Nexmark's 200, 500 and 100 bytes. As there, a bid's channel and URL are additional.
PERSON_PADDING, AUCTION_PADDING, BID_PADDING = 140, 390, 68
PLACES = [
    ("Eugene", "OR"),
    ("Nampa", "ID"),
    ("Fresno", "CA"),
    ("Tacoma", "WA"),
    ("Tucson", "AZ"),
    ("Casper", "WY"),
]


def columns(topic: str) -> dict[str, str]:
    return {name: kind for name, kind in map(str.split, COLUMNS[topic].split(", "))}


def encode(row: Row) -> str:
    return json.dumps(row, separators=(",", ":"))


class Generator:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.letters = "".join(self.random.choices(string.ascii_lowercase, k=1 << 20))
        self.persons = self.auctions = 0
        self.last_bid_ms: dict[int, int] = {}
        self.big_channels = [(name, self.url()) for name in BIG_CHANNELS]
        self.small_channels = [
            (f"partner-{number}", self.url() + (f"&channel_id={number * 7919}" if number % 10 else ""))
            for number in range(SMALL_CHANNELS)
        ]

    def events(self, count: int) -> Iterator[tuple[str, Row]]:
        """Yields topics and rows. Midnight is in the middle, so that daily reports have two days."""
        for index in range(count):
            position, ts = index % CYCLE, MIDNIGHT_MS - count // 2 + index
            if position == 0:
                yield "persons", self.person(ts)
            elif position <= AUCTIONS_PER_CYCLE:
                yield "auctions", self.auction(ts)
            else:
                yield "bids", self.bid(ts)
        for number in range(LABELS):
            yield "labels", {"id": number, "label": str(number)}

    def text(self, mean_length: int) -> str:
        start = int(self.random.random() * (len(self.letters) - 2 * mean_length))
        return self.letters[start : start + round(mean_length * self.random.uniform(0.8, 1.2))]

    def url(self) -> str:
        return f"https://www.example.com/{self.text(4)}/{self.text(4)}/{self.text(4)}/offer.html?page=1"

    def price(self) -> int:
        """In cents. Each order of magnitude from one dollar to a million is equally likely."""
        return round(100 * math.pow(1e6, self.random.random()))

    def pick(self, count: int, recent: int, hot_share: float, hot_offset: int = 0) -> int:
        if self.random.random() < hot_share:
            return count - count % HOT_EVERY + hot_offset
        return self.random.randrange(max(count - recent, 0), count + LEAD)

    def person(self, ts: int) -> Row:
        self.persons += 1
        city, state = self.random.choice(PLACES)
        return {
            "id": self.persons - 1,
            "name": f"{self.text(5)} {self.text(6)}".title(),
            "email": f"{self.text(5)}@example.com",
            "card": " ".join(f"{self.random.randrange(10_000):04}" for _ in range(4)),
            "city": city,
            "state": state,
            "ts": ts,
            "padding": self.text(PERSON_PADDING),
        }

    def auction(self, ts: int) -> Row:
        self.auctions += 1
        opening = self.price()
        mean_duration_ms = OPEN_AUCTIONS * CYCLE // AUCTIONS_PER_CYCLE
        return {
            "id": self.auctions - 1,
            "item": self.text(11),
            "details": self.text(51),
            "opening": opening,
            "reserve": opening + self.price(),
            "ts": ts,
            "expires": ts + self.random.randint(1, 2 * mean_duration_ms),
            "seller": self.pick(self.persons, ACTIVE_PERSONS, HOT_PERSON_SHARE),
            "category": self.random.randrange(10, 15),
            "padding": self.text(AUCTION_PADDING),
        }

    def bid(self, ts: int) -> Row:
        # Engines may differ on whether a pause of exactly the gap ends a session, so no bidder makes one.
        while True:
            bidder = self.pick(self.persons, ACTIVE_PERSONS, HOT_PERSON_SHARE, hot_offset=1)
            if self.last_bid_ms.get(bidder) != ts - SESSION_GAP_MS:
                break
        self.last_bid_ms[bidder] = ts
        big = self.random.random() < BIG_CHANNEL_SHARE
        channel, url = self.random.choice(self.big_channels if big else self.small_channels)
        return {
            "auction": self.pick(self.auctions, OPEN_AUCTIONS, HOT_AUCTION_SHARE),
            "bidder": bidder,
            "price": self.price(),
            "channel": channel,
            "url": url,
            "ts": ts,
            "padding": self.text(BID_PADDING),
        }
