sources:
  - name: lake
    config:
      plugin: delta
    tables:
      - name: outcomes
        config:
          delta_table_path: "{{ env_var('CLWL_LAKE') }}/outcomes"
        data_tests:
          - unique:
              arguments:
                column_name: "qmgr || ' ' || put_seq"
        columns:
          - name: reason
            data_tests: [not_null]
      - name: gate_results
        config:
          delta_table_path: "{{ env_var('CLWL_LAKE') }}/gate_results"
models:
  - name: share_per_hour
    description: First hops of each object's messages by hour; clwl's share_per_hour view at hop = 1
    config:
      materialized: table
    columns:
      - name: dest_qmgr
        data_tests: [not_null]
