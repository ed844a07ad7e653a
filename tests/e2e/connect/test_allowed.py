"""The recorder and the list of allowed calls detect what serverless compute refuses."""

import pytest
from e2e.connect.allowed import refused
from e2e.connect.recorder import kinds_of
from pyspark.sql.connect.proto import base_pb2 as base
from pyspark.sql.connect.proto import commands_pb2 as commands


@pytest.mark.parametrize(
    "request_",
    [
        commands.Command(checkpoint_command=commands.CheckpointCommand(local=True)),
        commands.Command(create_dataframe_view=commands.CreateDataFrameViewCommand(is_global=True)),
        commands.Command(write_stream_operation_start={"processing_time_interval": "1 second"}),
        commands.Command(sql_command={"input": {"sql": {"query": "CACHE TABLE outcomes"}}}),
        commands.Command(sql_command={"input": {"sql": {"query": "SELECT input_file_name()"}}}),
        base.AnalyzePlanRequest(persist={}),
        base.ConfigRequest.Operation(set={"pairs": [{"key": "spark.sql.codegen.wholeStage"}]}),
        base.ConfigRequest.Operation(get={"keys": ["spark.sql.parquet.outputTimestampType"]}),
        base.AddArtifactsRequest(batch={"artifacts": [{"name": "jars/ours.jar"}]}),
    ],
)
def test_a_forbidden_request_is_detected(request_):
    assert [x for x in kinds_of(request_) if refused(x)]
