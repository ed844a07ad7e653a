# A Databricks Asset Bundle that ingests, loads, routes, restates, checks and maintains every day.
# Copy it and databricks_day.py to the root of a project that has dist/clwl_spark_slim-*.whl, and
# add your permissions and email_notifications. After a crash, repair the run.
#   databricks bundle deploy --var catalog=main --var schema=mq --var node_type=m6gd.xlarge
# Each run loads the day before it. To correct a day, export it again and replace its puts:
#   databricks bundle run clwl --params day=2026-09-22
# To collect from running queue managers, uncomment spark_env_vars, the task collect and the
# dependency on it, and remove --topology.
bundle:
  name: clwl

variables:
  catalog:
    default: main
  schema:
    default: mq
  node_type:
    description: Node type of the job cluster; the names differ between clouds
  landing:
    description: Volume folder that contains DISPLAY output or MQSC files
    default: /Volumes/main/mq/landing
  puts:
    description: Volume folder with a subfolder, such as 2026-09-22, for all puts of each day
    default: /Volumes/main/mq/puts
  records:
    description: Volume folder that contains MQ's events and other traffic records
    default: /Volumes/main/mq/records
  time_zone:
    description: Time zone of the queue managers, such as Europe/Paris or UTC
    default: ""
  checkpoints:
    default: /Volumes/main/mq/checkpoints
  reports:
    default: /Volumes/main/mq/reports

resources:
  jobs:
    clwl:
      name: clwl
      max_concurrent_runs: 1        # one writer at a time
      parameters:
        - {name: day, default: ""}  # blank = the last day that has ended
      schedule:
        quartz_cron_expression: 0 0 1 * * ?   # after the export of the day's puts
        timezone_id: UTC
      job_clusters:
        - job_cluster_key: main
          new_cluster:
            spark_version: 17.3.x-scala2.13   # LTS
            node_type_id: ${var.node_type}
            data_security_mode: SINGLE_USER   # Unity Catalog with a dedicated Spark session
            num_workers: 2
            spark_conf:
              spark.databricks.delta.snapshotPartitions: "2"
            # spark_env_vars:       # for an inventory with password_env: MQ_PASSWORD
            #   MQ_PASSWORD: "{{secrets/mq/password}}"
      tasks:
        - task_key: daily
          # depends_on: [{task_key: collect}]
          job_cluster_key: main
          libraries: &libraries     # the slim wheel keeps the runtime's Spark, Delta and pandas
            - whl: ./dist/clwl_spark_slim-*.whl
          max_retries: 0            # Databricks would retry a verdict and invalid input too
          spark_python_task:
            python_file: ./databricks_day.py
            parameters:
              - --day={{job.parameters.day}}
              - --started={{job.start_time.timestamp_ms}}
              - --time-zone=${var.time_zone}
              - daily
              - --topology=${var.landing}
              - --records=${var.records}    # remove this line if you have none
              - --records=${var.puts}/{day}
              - --feed=puts
              - --period={day}
              - --set=time_zone=${var.time_zone}
              - --report=${var.reports}
              - --set=checkpoints=${var.checkpoints}
              - --catalog=${var.catalog}.${var.schema}
        # - task_key: collect
        #   job_cluster_key: main
        #   libraries: *libraries
        #   python_wheel_task:
        #     package_name: clwl-spark-slim
        #     entry_point: task
        #     parameters:
        #       - collect
        #       - /Volumes/main/mq/config/inventory.yml
        #       - --out=${var.landing}
        #       - --allow-gaps
        #       - --set=time_zone=${var.time_zone}
        #       - --catalog=${var.catalog}.${var.schema}
        - task_key: conform         # needs MQ's traffic records; remove it if you have none
          depends_on: [{task_key: daily}]
          run_if: ALL_DONE          # daily also routes when a gate fails
          job_cluster_key: main
          libraries: *libraries
          python_wheel_task:
            package_name: clwl-spark-slim
            entry_point: task
            parameters: [conform, "--catalog=${var.catalog}.${var.schema}"]
        - task_key: maintain
          depends_on: [{task_key: daily}]
          run_if: ALL_DONE
          job_cluster_key: main
          libraries: *libraries
          python_wheel_task:
            package_name: clwl-spark-slim
            entry_point: task
            parameters:
              - maintain            # add --expire-before=90d to delete old puts
              - --set=checkpoints=${var.checkpoints}
              - --catalog=${var.catalog}.${var.schema}
        - task_key: snapshots       # a failed daily fails this last task, and so the run
          depends_on: [{task_key: daily}]
          job_cluster_key: main
          libraries: *libraries
          python_wheel_task:
            package_name: clwl-spark-slim
            entry_point: task
            parameters: [snapshots, "--catalog=${var.catalog}.${var.schema}"]
