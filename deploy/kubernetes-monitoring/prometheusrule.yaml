# Generated from deploy/prometheus/alerts.yaml by "make docs". Do not edit.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: fingerpost
spec:
  groups:
    - name: fingerpost
      rules:
        - alert: FingerpostDown
          expr: up{job="fingerpost"} == 0
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: "Prometheus cannot scrape {{ $labels.instance }}."
            runbook: docs/guides/troubleshooting.md#the-router-does-not-start

        - alert: FingerpostAbsent
          expr: absent(up{job="fingerpost"})
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: "Prometheus knows no router in the job fingerpost."
            runbook: docs/guides/troubleshooting.md#prometheus-finds-no-router

        - alert: FingerpostLogLinesDropped
          expr: increase(fingerpost_log_lines_dropped_total[5m]) > 0
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} drops lines of its log."
            runbook: docs/guides/troubleshooting.md#log-lines-are-missing

        - alert: FingerpostRestarting
          expr: changes(process_start_time_seconds{job="fingerpost"}[15m]) > 2
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} has restarted more than twice in 15 minutes."
            runbook: docs/guides/troubleshooting.md#the-router-does-not-start

        # A worker that hangs is only a warning. Workers whose copies fail have an alert of their own.
        - alert: FingerpostLastingError
          expr: |
            max without (severity) (
              fingerpost_problems{severity="error"} > 0
              or (fingerpost_problems{type="receiver", severity="warning"} > 0 unless on (job, instance) fingerpost_route_failing == 1)
            )
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} has had a problem of the type {{ $labels.type }} for 15 minutes. routectl status says what to do."
            runbook: docs/guides/troubleshooting.md#status-lists-an-error

        - alert: FingerpostMessagesFailing
          expr: |
            sum without (outcome) (rate(fingerpost_outcomes_total{outcome!="accepted"}[5m]))
              / sum without (outcome) (rate(fingerpost_outcomes_total[5m])) > 0.05
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} does not accept {{ $value | humanizePercentage }} of its messages."
            runbook: docs/guides/troubleshooting.md#messages-are-not-accepted

        - alert: FingerpostEventGap
          expr: increase(fingerpost_event_gaps_total[15m]) > 0
          labels: {severity: warning}
          annotations:
            summary: "A router that is linked to {{ $labels.instance }} may have missed events."
            runbook: docs/guides/troubleshooting.md#messages-are-missing-or-arrive-twice

        - alert: FingerpostMessagesLost
          expr: increase(fingerpost_presettled_lost_total[5m]) > 0
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} has lost pre-settled messages, and their senders were not told."
            runbook: docs/guides/troubleshooting.md#messages-are-missing-or-arrive-twice

        - alert: FingerpostMessagesDropped
          expr: rate(fingerpost_dropped_total[5m]) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} drops pre-settled copies or copies for taps: {{ $labels.reason }}."
            runbook: docs/guides/troubleshooting.md#messages-are-missing-or-arrive-twice

        - alert: FingerpostRoutingLoop
          expr: increase(fingerpost_messages_looped_total[5m]) > 0
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} refuses messages that are in a loop."
            runbook: docs/guides/troubleshooting.md#messages-are-not-accepted

        # The sender of a dead letter is told "accepted", so FingerpostMessagesFailing does not see it.
        - alert: FingerpostDeadLetters
          expr: increase(fingerpost_dead_letters_total[5m]) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} keeps turning messages into dead letters: {{ $labels.reason }}."
            runbook: docs/guides/troubleshooting.md#messages-are-not-accepted

        - alert: FingerpostDeadLetterBurst
          expr: sum without (reason) (increase(fingerpost_dead_letters_total[5m])) > 10
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} has made more than ten dead letters in five minutes."
            runbook: docs/guides/troubleshooting.md#messages-are-not-accepted

        - alert: FingerpostDeadLettersFailing
          expr: increase(fingerpost_dead_letters_failed_total[5m]) > 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} cannot deliver its dead letters."
            runbook: docs/guides/troubleshooting.md#messages-are-not-accepted

        - alert: FingerpostHopDown
          expr: max_over_time(fingerpost_hop_connections[2m]) == 0 and max_over_time(fingerpost_hop_waiting[2m]) > 0
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: "{{ $labels.instance }} has messages for {{ $labels.hop }} and no connection to it."
            runbook: docs/guides/troubleshooting.md#senders-are-slow-or-stuck

        - alert: FingerpostHopAddressDown
          expr: fingerpost_hop_address_up{role="active"} == 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} cannot reach {{ $labels.hop }} at {{ $labels.address }}."
            runbook: docs/guides/troubleshooting.md#senders-are-slow-or-stuck

        - alert: FingerpostStandbyInUse
          expr: fingerpost_standbys_in_use > 0
          for: 1m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} uses a standby although the first broker answers, so messages may be stranded."
            runbook: docs/guides/troubleshooting.md#a-standby-is-in-use

        - alert: FingerpostPeerSilent
          expr: fingerpost_peer_silent_seconds > 60
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} has not heard {{ $labels.peer }} for a minute."
            runbook: docs/guides/troubleshooting.md#senders-are-slow-or-stuck

        - alert: FingerpostHopFailing
          expr: |
            sum without (outcome) (rate(fingerpost_hop_outcomes_total{outcome!="accepted"}[5m]))
              / sum without (outcome) (rate(fingerpost_hop_outcomes_total[5m])) > 0.5
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: "{{ $value | humanizePercentage }} of the copies from {{ $labels.instance }} to {{ $labels.hop }} fail."
            runbook: docs/guides/troubleshooting.md#messages-are-not-accepted

        - alert: FingerpostRouteOutlier
          expr: fingerpost_route_outlier == 1
          for: 2m
          labels: {severity: warning}
          annotations:
            summary: "At {{ $labels.instance }}, the route from {{ $labels.pattern }} to {{ $labels.address }} fails far more than its group. routectl status gives the reason."
            runbook: docs/guides/troubleshooting.md#messages-are-not-accepted

        # A worker that restarts gets a new address, and a share near a tenth comes and goes.
        - alert: FingerpostRouteFailing
          expr: max without (address) (max_over_time(fingerpost_route_failing[2m])) == 1
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "At {{ $labels.instance }}, a route or a receiver of {{ $labels.pattern }} fails a tenth of its copies or more. routectl status gives the reason."
            runbook: docs/guides/troubleshooting.md#messages-are-not-accepted

        - alert: FingerpostRouteDown
          expr: fingerpost_route_down == 1
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "At {{ $labels.instance }}, the route from {{ $labels.pattern }} to {{ $labels.address }} is down, and misses messages."
            runbook: docs/guides/troubleshooting.md#a-route-is-down

        # A route's series begins with its first message, so it may begin above zero.
        - alert: FingerpostRouteSkipped
          expr: >-
            increase(fingerpost_route_skipped_total[10m]) > 0
            or (fingerpost_route_skipped_total > 0 unless last_over_time(fingerpost_route_skipped_total[1h] offset 10m))
          labels: {severity: warning}
          annotations:
            summary: "At {{ $labels.instance }}, the route from {{ $labels.pattern }} to {{ $labels.address }} had no receiver, and has missed accepted messages. routectl status says why."
            runbook: docs/guides/troubleshooting.md#a-route-is-skipped

        - alert: FingerpostStandbyDown
          expr: fingerpost_hop_standby_down == 1
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} cannot reach the standby {{ $labels.hop }}."
            runbook: docs/guides/troubleshooting.md#a-standby-is-down

        - alert: FingerpostBrokerUnreachable
          expr: fingerpost_passed_hop_unreachable == 1
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: "Clients of {{ $labels.instance }} wait for {{ $labels.hop }}, or are turned away."
            runbook: docs/guides/troubleshooting.md#a-broker-is-unreachable

        - alert: FingerpostMoveStuck
          expr: fingerpost_passed_stuck_links > 0
          labels: {severity: warning}
          annotations:
            summary: "Links that have been moving for 30 s at {{ $labels.instance }}: {{ $value }}."
            runbook: docs/guides/troubleshooting.md#a-move-is-stuck

        - alert: FingerpostMoveWaiting
          expr: fingerpost_passed_waiting_addresses > 0
          labels: {severity: warning}
          annotations:
            summary: "Addresses whose move waits for routectl, as {{ $labels.instance }} sees it: {{ $value }}."
            runbook: docs/guides/troubleshooting.md#a-move-waits-for-routectl

        - alert: FingerpostExchangeSplit
          expr: fingerpost_passed_split_exchanges > 0
          labels: {severity: warning}
          annotations:
            summary: "Exchanges whose new bindings go to the wrong broker at {{ $labels.instance }}: {{ $value }}."
            runbook: docs/guides/troubleshooting.md#new-bindings-go-to-the-wrong-broker

        - alert: FingerpostTransactionSplit
          expr: increase(fingerpost_passed_split_transactions_total[5m]) > 0
          labels: {severity: critical}
          annotations:
            summary: "{{ $labels.instance }} rolls back transactions that span two brokers."
            runbook: docs/guides/troubleshooting.md#a-transaction-spans-two-brokers

        - alert: FingerpostAddressSplit
          expr: fingerpost_passed_split_addresses > 0
          labels: {severity: warning}
          annotations:
            summary: "Addresses whose senders and receivers are at different brokers, as {{ $labels.instance }} sees it: {{ $value }}."
            runbook: docs/guides/troubleshooting.md#an-address-is-split

        - alert: FingerpostSourceStopped
          expr: sum without (state) (fingerpost_source_state{state!~"running|paused|elsewhere|detached"}) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "The source {{ $labels.source }} of {{ $labels.instance }} is not running."
            runbook: docs/guides/troubleshooting.md#a-queue-is-not-emptied

        - alert: FingerpostSourcePaused
          expr: fingerpost_source_state{state="paused"} > 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: "The source {{ $labels.source }} of {{ $labels.instance }} is paused."
            runbook: docs/guides/troubleshooting.md#a-queue-is-not-emptied

        - alert: FingerpostJobsSetAside
          expr: fingerpost_source_set_aside_messages > 0
          for: 1m
          labels: {severity: warning}
          annotations:
            summary: "Jobs that the source {{ $labels.source }} of {{ $labels.instance }} has set aside: {{ $value }}."
            runbook: docs/guides/troubleshooting.md#a-queue-is-not-emptied

        - alert: FingerpostMemoryHigh
          expr: sum without (protocol) (fingerpost_memory_used_bytes) / fingerpost_memory_limit_bytes > 0.75
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of limits.memory, and slows its senders."
            runbook: docs/guides/troubleshooting.md#memory-is-high

        - alert: FingerpostConnectionsRefused
          expr: increase(fingerpost_connections_refused_total[5m]) > 0 or increase(fingerpost_descriptor_shortages_total[5m]) > 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} refuses clients at a connection limit."
            runbook: docs/guides/troubleshooting.md#a-client-cannot-connect

        - alert: FingerpostLoginsFailing
          expr: rate(fingerpost_logins_failed_total[5m]) > 0.1
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "Logins at {{ $labels.instance }} keep failing."
            runbook: docs/guides/troubleshooting.md#a-client-cannot-connect

        - alert: FingerpostTableFileRefused
          expr: fingerpost_table_file_ok == 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} has refused {{ $labels.file }}, and routes by its earlier content."
            runbook: docs/guides/troubleshooting.md#a-change-has-no-effect

        - alert: FingerpostTableFileDrifted
          expr: fingerpost_table_file_drifted_routes > 0
          for: 1h
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} has edits that the next change of {{ $labels.file }} would undo."
            runbook: docs/guides/troubleshooting.md#a-table-file-has-drifted

        - alert: FingerpostSecretFileRefused
          expr: |
            increase(fingerpost_users_refused_total[15m]) > 0
              or increase(fingerpost_certificates_refused_total[15m]) > 0
              or increase(fingerpost_hops_refused_total[15m]) > 0
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} has refused a changed users, certificate or password file."
            runbook: docs/guides/troubleshooting.md#a-change-has-no-effect

        - alert: FingerpostTokenKeysFailing
          expr: fingerpost_oauth_keys_failing == 1
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} cannot load the issuer's keys, and refuses tokens with a new key."
            runbook: docs/guides/troubleshooting.md#a-client-cannot-connect

        - alert: FingerpostCertificateExpiring
          expr: fingerpost_certificate_expiry_seconds - time() < 14 * 86400
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "The certificate {{ $labels.file }} of {{ $labels.instance }} has expired, or will within 14 days."
            runbook: docs/guides/troubleshooting.md#a-client-cannot-connect

        - alert: FingerpostClusterNoQuorum
          expr: fingerpost_cluster_quorum == 0
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: "{{ $labels.instance }} reaches no majority. It routes, and refuses edits."
            runbook: docs/guides/troubleshooting.md#the-cluster-refuses-edits

        - alert: FingerpostClusterMemberStuck
          expr: fingerpost_cluster_state{state!~"ok|no-quorum"} == 1
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: "{{ $labels.instance }} does not follow the cluster: {{ $labels.state }}."
            runbook: docs/guides/troubleshooting.md#the-cluster-refuses-edits

        - alert: FingerpostClusterLagging
          expr: |
            fingerpost_cluster_lag_entries > 0 and changes(fingerpost_cluster_applied_entry[2m]) == 0
              or fingerpost_cluster_lag_entries > 1000
          for: 3m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} is {{ $value }} entries behind the log."
            runbook: docs/guides/troubleshooting.md#the-cluster-refuses-edits

        - alert: FingerpostClusterReplicaLost
          expr: |
            fingerpost_cluster_log_replicas < max_over_time(fingerpost_cluster_log_replicas[1d])
              unless ignoring (store) fingerpost_cluster_store_degraded{store="log"} == 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} sees only {{ $value }} current copies of the log."
            runbook: docs/guides/troubleshooting.md#the-cluster-refuses-edits

        - alert: FingerpostClusterStoreDegraded
          expr: fingerpost_cluster_survivable_failures and fingerpost_cluster_store_degraded == 1
          for: 1m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} lacks replicas of the {{ $labels.store }}, which can survive {{ $value }} more failures."
            runbook: docs/guides/troubleshooting.md#a-member-has-a-warning

        - alert: FingerpostClusterMemberDisconnected
          expr: fingerpost_cluster_member_connected == 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: "{{ $labels.instance }} has no AMQP connection to the member {{ $labels.member }}, and does not reach its receivers."
            runbook: docs/guides/troubleshooting.md#a-member-has-a-warning

        - alert: FingerpostClusterLinkMissing
          expr: fingerpost_cluster_member_linked == 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} has no {{ $labels.protocol }} link to the member {{ $labels.member }}."
            runbook: docs/guides/troubleshooting.md#a-member-has-a-warning
