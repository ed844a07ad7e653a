"""A small healthy estate with gateways, a branch behind sender channels, and a topic."""

import pytest
from support.estates.generated import Estate

from clwl_spark.cli.commands import ingest
from clwl_spark.cli.commands.ingest import IngestOptions
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.network import open_network
from clwl_spark.settings import read_settings


@pytest.fixture(scope="module")
def estate():
    return Estate(8, seed=1)


@pytest.fixture(scope="module")
def context(spark, estate, tmp_path_factory):
    folder = tmp_path_factory.mktemp("estate")
    context = Context(Lake(spark, str(folder / "lake")), read_settings(), is_long_lived=True)
    ingest.run(context, IngestOptions([estate.write(folder / "in")], snapshot="S"))
    return context


@pytest.fixture(scope="module")
def before(context):
    return Paths(open_network(context.lake, "S"))


@pytest.fixture(scope="module")
def gateway(before):
    """The gateway of the branch Z1B1."""
    return next(to for (qmgr, _), to in before.network.links.items() if qmgr == "Z1B1")
