apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: squall-results }
spec:
  accessModes: [ReadWriteMany]
  resources: { requests: { storage: 10Gi } }
---
apiVersion: batch/v1
kind: Job
metadata: { name: squall-sweep }
spec:
  completionMode: Indexed
  completions: 8
  parallelism: 8
  backoffLimitPerIndex: 0 # a shard that fails is not retried, and the others continue
  podFailurePolicy: # an evicted shard starts again
    rules:
      - action: Ignore
        onPodConditions: [{ type: DisruptionTarget, status: "True" }]
  template:
    spec:
      restartPolicy: Never
      hostUsers: false # required for procMount
      securityContext: { fsGroup: 1000 }
      containers:
        - name: sweep
          image: registry.example/squall
          command: [squall, sweep, all, --shard, auto/8, --out, /results/part-$(JOB_COMPLETION_INDEX)]
          securityContext: # for real programs
            capabilities: { drop: [ALL] }
            allowPrivilegeEscalation: false
            seccompProfile: { type: Unconfined }
            appArmorProfile: { type: Unconfined }
            procMount: Unmasked
          volumeMounts: [{ name: results, mountPath: /results }]
      volumes:
        - name: results
          persistentVolumeClaim: { claimName: squall-results }
