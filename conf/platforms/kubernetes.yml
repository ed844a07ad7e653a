# Loads, routes, restates and checks a lake on a volume every day, without Java.
# Build the image from conf/platforms/Containerfile.
# Each run loads the day before it from /input/puts/DAY, such as /input/puts/2026-09-22.
# To correct a day, export it again and run a job with DAY set: that replaces the day's puts.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: clwl-route
spec:
  schedule: "0 1 * * *"            # after the export of the day's puts
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid        # one writer at a time
  jobTemplate:
    spec:
      backoffLimit: 2
      podFailurePolicy:            # do not retry 1 (a verdict or a failed gate) or 2 (invalid input)
        rules:
          - action: FailJob
            onExitCodes: {containerName: clwl, operator: In, values: [1, 2]}
      template:
        spec:
          restartPolicy: Never
          securityContext:
            runAsNonRoot: true
            runAsUser: 1000
            fsGroup: 1000
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: clwl
              image: clwl:latest
              imagePullPolicy: IfNotPresent   # the default for :latest ignores a local image
              # After a quarantine (exit code 1), routing continues and the job fails at its end.
              # The copy stands in for the image's entry point: numba needs a writable cache.
              command:
                - sh
                - -c
                - |
                  cp -r /opt/clwl-kernel /tmp/
                  day=${DAY:-`TZ=${TIME_ZONE:-UTC} date --date="12:00 yesterday" +%F`}
                  exec "$@" --records=/input/puts/$day --feed=puts --period=$day
                - sh
                - python
                - -m
                - clwl_spark
              args:
                - daily
                - --lake=/lake
                - --topology=/input/topology
                - --set=time_zone=$(TIME_ZONE)
                - --log=json
              env:
                - {name: DAY, value: ""}        # blank = the last day that has ended
                - {name: TIME_ZONE, value: ""}  # that of the queue managers, such as Europe/Paris
                - {name: HOME, value: /tmp}
              resources:
                requests: {cpu: "1", memory: 2Gi}
                limits: {cpu: "4", memory: 6Gi}   # four workers, however large the node
              securityContext:
                allowPrivilegeEscalation: false
                capabilities: {drop: [ALL]}
                readOnlyRootFilesystem: true
              volumeMounts:
                - {name: lake, mountPath: /lake}
                - {name: input, mountPath: /input, readOnly: true}
                - {name: tmp, mountPath: /tmp}
          volumes:
            - name: lake
              persistentVolumeClaim: {claimName: clwl-lake}
            - name: input
              persistentVolumeClaim: {claimName: clwl-input}
            - name: tmp
              emptyDir: {}
