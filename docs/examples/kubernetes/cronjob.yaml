apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec:
  # Fires once, a minute into the run.
  schedule: "1 0 1 1 *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        spec:
          restartPolicy: Never
          containers: [{name: main, image: "task:1"}]
