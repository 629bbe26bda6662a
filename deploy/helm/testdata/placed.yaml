# The values that place pods, and a configuration that outgrows the default pod.
nodeSelector: {pool: messaging}
tolerations: [{key: dedicated, operator: Equal, value: messaging, effect: NoSchedule}]
podAnnotations: {prometheus.io/scrape: "false", example.org/note: "two\nlines: {{ x }}", example.org/empty: ""}
topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway}
  - {maxSkew: 2, topologyKey: rack, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {team: shop}}}
relay: {secretName: relay}
config:
  shutdownSpread: 1m
  limits: {spool: 20GiB, memory: 4GiB}
