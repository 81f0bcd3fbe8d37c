apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec:
  # Once in a run, a minute after its start.
  schedule: "1 0 1 1 *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        spec:
          restartPolicy: Never
          containers: [{name: main, image: "task:1"}]
