# Validates, routes, restates and checks a lake on a volume every hour, without Java.
# Build the image from conf/platforms/Containerfile.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: clwl-route
spec:
  schedule: "0 * * * *"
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
              # Add --topology and --records to read files from a volume.
              # If they are all puts of a period, add --feed and --period, so that a rerun replaces it.
              args:
                - daily
                - --lake=/lake
                - --set=time_zone=    # that of the queue managers, such as Europe/Paris or UTC
                - --since=changed
                - --fail-on=unknown   # includes harm
                - --log=json
                - --set=unchecked_snapshots=reject
              env:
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
                - {name: tmp, mountPath: /tmp}
          volumes:
            - name: lake
              persistentVolumeClaim: {claimName: clwl-lake}
            - name: tmp
              emptyDir: {}
