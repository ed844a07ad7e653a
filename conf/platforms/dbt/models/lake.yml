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
                column_name: "qmgr || ' ' || put_seq || ' ' || hex(message_id)"
              config:
                # A publication has an outcome for each destination. Puts without an ID can share a
                # put_seq, so only the gate messages.unique can check those.
                where: "object_type = 'QUEUE' AND octet_length(message_id) > 0"
        columns:
          - name: reason
            data_tests: [not_null]
      - name: gate_results
        config:
          delta_table_path: "{{ env_var('CLWL_LAKE') }}/gate_results"
      - name: traffic
        config:
          delta_table_path: "{{ env_var('CLWL_LAKE') }}/traffic"
      - name: host_load
        config:
          delta_table_path: "{{ env_var('CLWL_LAKE') }}/host_load"
      - name: host_shares
        config:
          delta_table_path: "{{ env_var('CLWL_LAKE') }}/host_shares"
      - name: findings
        config:
          delta_table_path: "{{ env_var('CLWL_LAKE') }}/findings"
      - name: verdicts
        config:
          delta_table_path: "{{ env_var('CLWL_LAKE') }}/verdicts"
models:
  - name: dispositions_per_hour
    description: How messages end and why. Those that did not arrive are sum(messages) where is_harm
    config:
      materialized: table
  - name: share_per_day
    description: Where each queue manager sent each object's messages, by day
    config:
      materialized: table
    columns:
      - name: host
        data_tests: [not_null]
