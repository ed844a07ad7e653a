"""The search for weights, against trying all of them, on small random estates."""

import random
from itertools import product

import numpy as np
import pytest
from support.random_cases.seed import SEED

from clwl_spark.tools.advise.bounds import Bound, Bounds, Choice
from clwl_spark.tools.advise.headroom import Headroom
from clwl_spark.tools.advise.search import WeightSearch
from clwl_spark.tools.assertions.model import Assertion
from clwl_spark.tools.assertions.parse import parse_statement

pytestmark = pytest.mark.quick

HOSTS = "ABC"
STEPS = sorted({1000 // weight for weight in range(1, 100)})
EVERY_RATE = 1 / np.array(list(product(STEPS, repeat=len(HOSTS)))).T
LIMIT = Assertion(name="limit", statement=parse_statement("load(Q on *) <= 1 per hour"))
SHARE = Assertion(name="share", statement=parse_statement("share(Q to *) <= 50%"))


def load_on(host, streams, rates):
    """Return the messages of a host. Each stream is some messages, and the hosts that they have."""
    return sum(
        messages * rates[HOSTS.index(host)] / sum(rates[HOSTS.index(each)] for each in hosts)
        for messages, hosts in streams
        if host in hosts
    )


def random_intent(chance):
    """Return (assertion, host, streams, limit, is_upper) for bounds that only few weights keep."""
    senders = [(chance.randint(50, 900), hosts) for hosts in ("ABC", chance.choice(["AB", "BC"]))]
    rates = EVERY_RATE[:, chance.randrange(EVERY_RATE.shape[1])]
    tightness = chance.choice([0.97, 1.0001, 1.002, 1.2])
    intent = []
    for down in ("-", *chance.sample(HOSTS, chance.randint(0, 2))):
        streams = [(messages, hosts.replace(down, "")) for messages, hosts in senders]
        intent += [
            (LIMIT, host, streams, load_on(host, streams, rates) * tightness, True)
            for host in HOSTS.replace(down, "")
        ]
    if chance.random() < 0.5:
        streams = [(1, HOSTS)]
        share = load_on("A", streams, rates) * chance.uniform(0.95, 1.05)
        intent.append((SHARE, "A", streams, share, chance.random() < 0.5))
    return intent


def least_headroom(intent, rates):
    rooms = [
        (limit - load_on(host, streams, rates)) / limit * (1 if is_upper else -1)
        for _, host, streams, limit, is_upper in intent
    ]
    return np.min(rooms, axis=0)


def searched_rates(intent):
    traced = Bounds(own_channels={(host, host) for host in HOSTS})
    for assertion, host, streams, limit, is_upper in intent:
        terms = {}
        for messages, hosts in streams:
            choice = Choice(tuple((each, each) for each in hosts), None)
            for channel in choice.channels:
                traced.legs.setdefault((choice, channel), len(traced.legs))
            if host in hosts:
                path = (traced.legs[choice, (host, host)],)
                terms[path] = terms.get(path, 0) + np.array([messages], float)
        sums = (terms, {(): np.ones(1)} if assertion is SHARE else {})
        traced.bounds.append(Bound(assertion, (), host, host, limit, is_upper, limit, sums))
    weights = WeightSearch(Headroom(traced), (50, 50, 50), np.arange(3)).best()
    return 1 / (1000 // np.array(weights))


def test_weights_are_found_whenever_any_exist_and_have_the_most_headroom():
    outcomes = set()
    for seed in range(SEED, SEED + 20):
        intent = random_intent(random.Random(seed))
        best = least_headroom(intent, EVERY_RATE).max()
        found = least_headroom(intent, searched_rates(intent))
        assert (found >= 0) == (best >= 0), seed
        assert best < 0 or found > best - 0.01, seed
        outcomes.add(bool(best >= 0))
    assert True in outcomes
