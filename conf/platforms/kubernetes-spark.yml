# Routes every day with spark-submit, with executors in their own pods. The driver runs in the job's
# container (client deploy mode), so the job gets its exit code. Build the clwl-spark image from
# Containerfile.spark. Python workers run outside the executor's heap, so raise memoryOverhead if
# you raise the executor's cores or worker_memory_mib.
# Each run loads the day before it from s3a://input/puts/DAY, such as s3a://input/puts/2026-09-22.
# To correct a day, export it again and run a job with DAY set: that replaces the day's puts.
apiVersion: v1
kind: ServiceAccount
metadata: {name: clwl}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: clwl-driver}
rules:
  - apiGroups: [""]
    resources: [pods, services, configmaps, persistentvolumeclaims]
    verbs: [create, get, list, watch, patch, delete, deletecollection]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: clwl-driver}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: clwl-driver}
subjects: [{kind: ServiceAccount, name: clwl}]
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: clwl-route-by-spark}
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
          serviceAccountName: clwl
          securityContext:         # for executors, use spark.kubernetes.executor.podTemplateFile
            runAsNonRoot: true
            runAsUser: 185         # the user in Spark's image
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: clwl
              image: clwl-spark:latest
              imagePullPolicy: IfNotPresent   # the default for :latest ignores a local image
              # After a quarantine (exit code 1), routing continues and the job fails at its end.
              command:
                - sh
                - -c
                - |
                  day=${DAY:-`TZ=${TIME_ZONE:-UTC} date --date="12:00 yesterday" +%F`}
                  exec "$@" --records=s3a://input/puts/$day --feed=puts --period=$day
                - sh
                - /opt/spark/bin/spark-submit
                - --master=k8s://https://kubernetes.default.svc:443
                - --conf=spark.driver.host=$(POD_IP)
                - --conf=spark.executor.instances=4
                - --conf=spark.executor.cores=1
                - --conf=spark.executor.memory=2g
                - --conf=spark.executor.memoryOverhead=2g
                - --conf=spark.kubernetes.authenticate.executor.serviceAccountName=clwl
                - --conf=spark.kubernetes.container.image=clwl-spark:latest
                - --conf=spark.kubernetes.driver.pod.name=$(POD_NAME)
                - --conf=spark.kubernetes.namespace=$(POD_NAMESPACE)
                - /opt/clwl/jobs/clwl.py
              args:
                - daily
                - --lake=s3a://lakes/mq
                - --topology=s3a://input/topology
                - --set=time_zone=$(TIME_ZONE)
                - --log=json
              env:
                - {name: DAY, value: ""}        # blank = the last day that has ended
                - {name: TIME_ZONE, value: ""}  # that of the queue managers, such as Europe/Paris
                - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
                - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
                - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
              resources:
                requests: {cpu: "1", memory: 3Gi}
              securityContext:
                allowPrivilegeEscalation: false
                capabilities: {drop: [ALL]}
