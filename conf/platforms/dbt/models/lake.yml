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
      - name: hops
        config:
          delta_table_path: "{{ env_var('CLWL_LAKE') }}/hops"
      # For a lake that was upgraded from a release before 2.0, set CLWL_PREFIX to an empty text.
      - name: held_messages
        config:
          delta_table_path: "{{ env_var('CLWL_LAKE') }}/{{ env_var('CLWL_PREFIX', '_clwl_') }}held_messages"
      - name: held_paths
        config:
          delta_table_path: "{{ env_var('CLWL_LAKE') }}/{{ env_var('CLWL_PREFIX', '_clwl_') }}held_paths"
      - name: hop_endings
        config:
          delta_table_path: "{{ env_var('CLWL_LAKE') }}/hop_endings"
      - name: route_plans
        config:
          delta_table_path: "{{ env_var('CLWL_LAKE') }}/route_plans"
      - name: snapshots
        config:
          delta_table_path: "{{ env_var('CLWL_LAKE') }}/snapshots"
      - name: rejected_messages
        config:
          delta_table_path: "{{ env_var('CLWL_LAKE') }}/rejected_messages"
models:
  - name: dispositions_per_hour
    description: How messages end and why. Those that did not arrive are sum(messages) where is_harm
    config:
      materialized: table
  - name: share_per_hour
    description: Where each object's messages went, by hour and hop
    config:
      materialized: table
    columns:
      - name: dest_qmgr
        data_tests: [not_null]
