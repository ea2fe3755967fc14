"""The 23 queries of Nexmark, each as one statement. dialects.py defines the expressions in braces."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Query:
    title: str
    sql: str
    # The unique columns of a result that Flink updates. Without them, Flink appends to its topic.
    key: str = ""
    # How the statement differs from Nexmark's query.
    note: str = ""
    # False if the statement is only the nearest form, which does not count as expressing the query.
    complete: bool = True
    in_flink: bool = True


PRICE_BANDS = {"low": "price < 10000", "mid": "price >= 10000 AND price < 1000000", "high": "price >= 1000000"}


def by_band(aggregate: str, name: str) -> str:
    bands = (f"{aggregate} FILTER (WHERE {condition}) AS {band}_{name}" for band, condition in PRICE_BANDS.items())
    return ", ".join([f"{aggregate} AS all_{name}", *bands])


def tumble(source: str, time: str = "ts") -> str:
    return f"TABLE(TUMBLE(TABLE {source}, DESCRIPTOR({time}), INTERVAL '10' SECOND))"


BID_COUNTS = by_band("COUNT(*)", "bids")
DISTINCT_COUNTS = f"{by_band('COUNT(DISTINCT bidder)', 'bidders')}, {by_band('COUNT(DISTINCT auction)', 'auctions')}"
VALID_BIDS = "auctions a JOIN bids b ON b.auction = a.id AND b.ts >= a.ts AND b.ts <= a.expires"
AUCTION_COLUMNS = (
    "a.item, a.details, a.opening, a.reserve, a.ts AS opened, a.expires, a.seller, a.category, "
    "a.padding AS auction_padding"
)

QUERIES = {
    "q0": Query("pass through", "SELECT auction, bidder, price, ts, padding FROM bids"),
    "q1": Query("currency conversion", "SELECT auction, bidder, price * 0.908 AS euros, ts, padding FROM bids"),
    "q2": Query("selection", "SELECT auction, price FROM bids WHERE auction % 123 = 0"),
    "q3": Query(
        "local sellers",
        """SELECT p.name, p.city, p.state, a.id AS auction
        FROM persons p JOIN auctions a ON a.seller = p.id
        WHERE p.state IN ('CA', 'ID', 'OR') AND a.category = 10""",
    ),
    "q4": Query(
        "mean winning price by category",
        f"""WITH sold AS (SELECT a.id, a.category, MAX(b.price) AS price FROM {VALID_BIDS} GROUP BY a.id, a.category)
        SELECT category, AVG(CAST(price AS DOUBLE)) AS mean_price FROM sold GROUP BY category""",
        key="category",
    ),
    "q5": Query(
        "auctions with the most bids",
        """WITH tally AS (
            SELECT window_start, window_end, auction, COUNT(*) AS n
            FROM TABLE(HOP(TABLE bids, DESCRIPTOR(ts), INTERVAL '2' SECOND, INTERVAL '10' SECOND))
            GROUP BY window_start, window_end, auction),
        busiest AS (SELECT window_start, window_end, MAX(n) AS n FROM tally GROUP BY window_start, window_end)
        SELECT t.auction, t.n FROM tally t
        JOIN busiest m ON m.window_start = t.window_start AND m.window_end = t.window_end AND m.n = t.n""",
    ),
    "q6": Query(
        "moving mean price by seller",
        f"""WITH ranked AS (
            SELECT a.seller, b.price, b.ts, ROW_NUMBER() OVER (PARTITION BY a.id ORDER BY b.price DESC, b.ts) AS place
            FROM {VALID_BIDS})
        SELECT seller, AVG(CAST(price AS DOUBLE))
            OVER (PARTITION BY seller ORDER BY ts ROWS BETWEEN 10 PRECEDING AND CURRENT ROW) AS mean_price
        FROM ranked WHERE place = 1""",
        # Flink 2.2 requires a time attribute as the order of a bounded frame, and a join's result has none.
        in_flink=False,
    ),
    "q7": Query(
        "highest bids of each window",
        f"""WITH timed AS (
            SELECT window_start, window_end, auction, bidder, price, ts, padding FROM {tumble("bids")}),
        highest AS (
            SELECT window_start, window_end, MAX(price) AS price FROM {tumble("bids")}
            GROUP BY window_start, window_end)
        SELECT b.auction, b.bidder, b.price, b.ts, b.padding FROM timed b
        JOIN highest h ON h.window_start = b.window_start AND h.window_end = b.window_end AND h.price = b.price""",
    ),
    "q8": Query(
        "new users who sell",
        f"""WITH newcomers AS (
            SELECT window_start, window_end, id, name FROM {tumble("persons")}
            GROUP BY window_start, window_end, id, name),
        sellers AS (
            SELECT window_start, window_end, seller FROM {tumble("auctions")} GROUP BY window_start, window_end, seller)
        SELECT n.id, n.name, n.window_start AS since FROM newcomers n
        JOIN sellers s ON s.window_start = n.window_start AND s.window_end = n.window_end AND s.seller = n.id""",
    ),
    "q9": Query(
        "winning bids",
        f"""WITH ranked AS (
            SELECT a.id, {AUCTION_COLUMNS}, b.bidder, b.price, b.ts, b.padding,
                ROW_NUMBER() OVER (PARTITION BY a.id ORDER BY b.price DESC, b.ts) AS place
            FROM {VALID_BIDS})
        SELECT id, item, details, opening, reserve, opened, expires, seller, category, auction_padding,
            bidder, price, ts, padding
        FROM ranked WHERE place = 1""",
        key="id",
    ),
    "q10": Query(
        "log by day and minute",
        "SELECT auction, bidder, price, ts, padding, {day} AS bid_day, {minute} AS bid_minute FROM bids",
        note="writes a topic; partitioned files need a sink connector",
        complete=False,
    ),
    "q11": Query(
        "bids per session",
        """SELECT bidder, window_start, window_end, COUNT(*) AS n
        FROM TABLE(SESSION(TABLE bids PARTITION BY bidder, DESCRIPTOR(ts), INTERVAL '10' SECOND))
        GROUP BY bidder, window_start, window_end""",
    ),
    "q12": Query(
        "bids per window of processing time",
        f"""SELECT bidder, window_start, window_end, COUNT(*) AS n FROM {tumble("arrivals", "ROWTIME")}
        GROUP BY bidder, window_start, window_end""",
        note="uses the record's timestamp; views have no processing time",
        complete=False,
    ),
    "q13": Query(
        "side input",
        "SELECT b.auction, b.bidder, b.price, b.ts, l.label FROM bids b JOIN labels l ON l.id = b.auction % 10000",
        note="the side input is a table in a topic instead of a file",
    ),
    "q14": Query(
        "calculation",
        """SELECT auction, bidder, price * 0.908 AS euros, ts, padding,
            CASE WHEN EXTRACT(HOUR FROM ts) BETWEEN 8 AND 18 THEN 'day'
                WHEN EXTRACT(HOUR FROM ts) IN (7, 19) THEN 'twilight' ELSE 'night' END AS daylight,
            CHAR_LENGTH(padding) - CHAR_LENGTH(REPLACE(padding, 'c', '')) AS letters_c
        FROM bids WHERE price * 0.908 > 1000000 AND price * 0.908 < 50000000""",
        note="built-in functions replace the user-defined one",
    ),
    "q15": Query(
        "daily report",
        f"""WITH dated AS (SELECT {{day}} AS bid_day, auction, bidder, price FROM bids)
        SELECT bid_day, {BID_COUNTS}, {DISTINCT_COUNTS} FROM dated GROUP BY bid_day""",
        key="bid_day",
    ),
    "q16": Query(
        "daily report by channel",
        f"""WITH dated AS (SELECT channel, {{day}} AS bid_day, {{minute}} AS clock, auction, bidder, price FROM bids)
        SELECT channel, bid_day, MAX(clock) AS last_minute, {BID_COUNTS}, {DISTINCT_COUNTS}
        FROM dated GROUP BY channel, bid_day""",
        key="channel, bid_day",
    ),
    "q17": Query(
        "daily report by auction",
        f"""WITH dated AS (SELECT auction, {{day}} AS bid_day, price FROM bids)
        SELECT auction, bid_day, {BID_COUNTS}, MIN(price) AS lowest, MAX(price) AS highest,
            AVG(CAST(price AS DOUBLE)) AS mean_price, SUM(price) AS total
        FROM dated GROUP BY auction, bid_day""",
        key="auction, bid_day",
    ),
    "q18": Query(
        "last bid of each bidder and auction",
        """WITH ranked AS (
            SELECT auction, bidder, price, channel, url, ts, padding,
                ROW_NUMBER() OVER (PARTITION BY auction, bidder ORDER BY ts DESC) AS place
            FROM bids)
        SELECT auction, bidder, price, channel, url, ts, padding FROM ranked WHERE place = 1""",
        key="auction, bidder",
    ),
    "q19": Query(
        "ten highest bids of each auction",
        """WITH ranked AS (
            SELECT auction, bidder, price, channel, url, ts, padding,
                ROW_NUMBER() OVER (PARTITION BY auction ORDER BY price DESC, ts) AS place
            FROM bids)
        SELECT * FROM ranked WHERE place <= 10""",
        key="auction, place",
    ),
    "q20": Query(
        "bids with their auction",
        f"""SELECT b.auction, b.bidder, b.price, b.channel, b.url, b.ts, b.padding, {AUCTION_COLUMNS}
        FROM auctions a JOIN bids b ON b.auction = a.id WHERE a.category = 10""",
    ),
    "q21": Query(
        "channel IDs",
        """WITH tagged AS (
            SELECT auction, bidder, price, channel,
                CASE LOWER(channel) WHEN 'apple' THEN '0' WHEN 'google' THEN '1' WHEN 'facebook' THEN '2'
                    WHEN 'baidu' THEN '3' ELSE {channel_id} END AS channel_id
            FROM bids)
        SELECT * FROM tagged WHERE channel_id IS NOT NULL""",
    ),
    "q22": Query(
        "URL directories",
        """SELECT auction, bidder, price, channel, {folder1} AS folder1, {folder2} AS folder2, {folder3} AS folder3
        FROM bids""",
    ),
}
