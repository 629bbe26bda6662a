# promtool test rules alerts_test.yaml
# In each test the router "bad" has the fault, and the router "good" must raise nothing.
rule_files: [alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="fingerpost", instance="good"}', values: 1x30}
      - {series: 'up{job="fingerpost", instance="bad"}', values: 0x30}
    alert_rule_test:
      - alertname: FingerpostDown
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: critical}
            exp_annotations:
              summary: "Prometheus cannot scrape bad."
              runbook: docs/guides/troubleshooting.md#the-router-does-not-start

  - interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="fingerpost", instance="good"}', values: 1x20 2x10}
      - {series: 'process_start_time_seconds{job="fingerpost", instance="bad"}', values: 1+1x30}
    alert_rule_test:
      - alertname: FingerpostRestarting
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: warning}
            exp_annotations:
              summary: "bad has restarted more than twice in 15 minutes."
              runbook: docs/guides/troubleshooting.md#the-router-does-not-start

  - interval: 1m
    input_series:
      - {series: 'fingerpost_outcomes_total{job="fingerpost", instance="good", outcome="accepted"}', values: 0+99x30}
      - {series: 'fingerpost_outcomes_total{job="fingerpost", instance="bad", outcome="accepted"}', values: 0+75x30}
      - {series: 'fingerpost_outcomes_total{job="fingerpost", instance="good", outcome="released"}', values: 0+1x30}
      - {series: 'fingerpost_outcomes_total{job="fingerpost", instance="bad", outcome="released"}', values: 0+25x30}
    alert_rule_test:
      - alertname: FingerpostMessagesFailing
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: warning}
            exp_annotations:
              summary: "bad does not accept 25% of its messages."
              runbook: docs/guides/troubleshooting.md#messages-are-not-accepted

  - interval: 1m
    input_series:
      - {series: 'fingerpost_event_gaps_total{job="fingerpost", instance="good"}', values: 7x30}
      - {series: 'fingerpost_event_gaps_total{job="fingerpost", instance="bad"}', values: 0x20 1x10}
    alert_rule_test:
      - alertname: FingerpostEventGap
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: warning}
            exp_annotations:
              summary: "A router that is linked to bad may have missed events."
              runbook: docs/guides/troubleshooting.md#messages-are-missing-or-arrive-twice

  - interval: 1m
    input_series:
      - {series: 'fingerpost_presettled_lost_total{job="fingerpost", instance="good"}', values: 7x30}
      - {series: 'fingerpost_presettled_lost_total{job="fingerpost", instance="bad"}', values: 0x23 1x6}
    alert_rule_test:
      - alertname: FingerpostMessagesLost
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: warning}
            exp_annotations:
              summary: "bad has lost pre-settled messages, and their senders were not told."
              runbook: docs/guides/troubleshooting.md#messages-are-missing-or-arrive-twice

  - interval: 1m
    input_series:
      - {series: 'fingerpost_dropped_total{job="fingerpost", instance="good", reason="busy"}', values: 7x30}
      - {series: 'fingerpost_dropped_total{job="fingerpost", instance="bad", reason="busy"}', values: 0+1x30}
    alert_rule_test:
      - alertname: FingerpostMessagesDropped
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, reason: busy, severity: warning}
            exp_annotations:
              summary: "bad drops pre-settled copies or copies for taps: busy."
              runbook: docs/guides/troubleshooting.md#messages-are-missing-or-arrive-twice

  - interval: 1m
    input_series:
      - {series: 'fingerpost_messages_looped_total{job="fingerpost", instance="good"}', values: 7x30}
      - {series: 'fingerpost_messages_looped_total{job="fingerpost", instance="bad"}', values: 0+1x30}
    alert_rule_test:
      - alertname: FingerpostRoutingLoop
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: warning}
            exp_annotations:
              summary: "bad refuses messages that are in a loop."
              runbook: docs/guides/troubleshooting.md#messages-are-not-accepted

  - interval: 1m
    input_series:
      - {series: 'fingerpost_dead_letters_failed_total{job="fingerpost", instance="good"}', values: 7x30}
      - {series: 'fingerpost_dead_letters_failed_total{job="fingerpost", instance="bad"}', values: 0+1x30}
    alert_rule_test:
      - alertname: FingerpostDeadLettersFailing
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: warning}
            exp_annotations:
              summary: "bad cannot deliver its dead letters."
              runbook: docs/guides/troubleshooting.md#messages-are-not-accepted

  - interval: 1m
    input_series:
      - {series: 'fingerpost_hop_outcomes_total{job="fingerpost", instance="good", hop="b1", outcome="accepted"}', values: 0+90x30}
      - {series: 'fingerpost_hop_outcomes_total{job="fingerpost", instance="good", hop="b1", outcome="rejected"}', values: 0+10x30}
      - {series: 'fingerpost_hop_outcomes_total{job="fingerpost", instance="bad", hop="b1", outcome="accepted"}', values: 0+15x30}
      - {series: 'fingerpost_hop_outcomes_total{job="fingerpost", instance="bad", hop="b1", outcome="rejected"}', values: 0+45x30}
    alert_rule_test:
      - alertname: FingerpostHopFailing
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, hop: b1, severity: critical}
            exp_annotations:
              summary: "75% of the copies from bad to b1 fail."
              runbook: docs/guides/troubleshooting.md#messages-are-not-accepted

  - interval: 1m
    input_series:
      - {series: 'fingerpost_hop_address_up{job="fingerpost", instance="good", hop="b1", address="n2", role="standby"}', values: 0x30}
      - {series: 'fingerpost_hop_address_up{job="fingerpost", instance="bad", hop="b1", address="n1", role="active"}', values: 0x30}
    alert_rule_test:
      - alertname: FingerpostHopAddressDown
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, hop: b1, address: n1, role: active, severity: warning}
            exp_annotations:
              summary: "bad cannot reach b1 at n1."
              runbook: docs/guides/troubleshooting.md#senders-are-slow-or-stuck

  - interval: 1m
    input_series:
      - {series: 'fingerpost_peer_silent_seconds{job="fingerpost", instance="good", type="hop", peer="b1"}', values: _x25 30}
      - {series: 'fingerpost_peer_silent_seconds{job="fingerpost", instance="bad", type="hop", peer="b1"}', values: _x24 30 90}
    alert_rule_test:
      - alertname: FingerpostPeerSilent
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, type: hop, peer: b1, severity: warning}
            exp_annotations:
              summary: "bad has not heard b1 for a minute."
              runbook: docs/guides/troubleshooting.md#senders-are-slow-or-stuck

  - interval: 1m
    input_series:
      - {series: 'fingerpost_hop_connections{job="fingerpost", instance="good", hop="b1"}', values: 0x30}
      - {series: 'fingerpost_hop_connections{job="fingerpost", instance="bad", hop="b1"}', values: 0x30}
      - {series: 'fingerpost_hop_waiting{job="fingerpost", instance="good", hop="b1"}', values: 0x30}
      - {series: 'fingerpost_hop_waiting{job="fingerpost", instance="bad", hop="b1"}', values: 5x22 0 5x7}
    alert_rule_test:
      - alertname: FingerpostHopDown
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, hop: b1, severity: critical}
            exp_annotations:
              summary: "bad has messages for b1 and no connection to it."
              runbook: docs/guides/troubleshooting.md#senders-are-slow-or-stuck

  - interval: 1m
    input_series:
      - {series: 'fingerpost_source_state{job="fingerpost", instance="good", source="in", state="running"}', values: 1x30}
      - {series: 'fingerpost_source_state{job="fingerpost", instance="good", source="carry", state="detached"}', values: 1x30}
      - {series: 'fingerpost_source_state{job="fingerpost", instance="bad", source="in", state="running"}', values: 0x30}
      - {series: 'fingerpost_source_state{job="fingerpost", instance="good", source="in", state="connecting"}', values: 0x30}
      - {series: 'fingerpost_source_state{job="fingerpost", instance="bad", source="in", state="connecting"}', values: 1x20 0x10}
      - {series: 'fingerpost_source_state{job="fingerpost", instance="good", source="in", state="refused"}', values: 0x30}
      - {series: 'fingerpost_source_state{job="fingerpost", instance="bad", source="in", state="refused"}', values: 0x20 1x10}
    alert_rule_test:
      - alertname: FingerpostSourceStopped
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, source: in, severity: warning}
            exp_annotations:
              summary: "The source in of bad is not running."
              runbook: docs/guides/troubleshooting.md#a-queue-is-not-emptied

  - interval: 1m
    input_series:
      - {series: 'fingerpost_source_state{job="fingerpost", instance="good", source="in", state="paused"}', values: 0x30}
      - {series: 'fingerpost_source_state{job="fingerpost", instance="bad", source="in", state="paused"}', values: 1x30}
    alert_rule_test:
      - alertname: FingerpostSourcePaused
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, source: in, state: paused, severity: critical}
            exp_annotations:
              summary: "The source in of bad is paused."
              runbook: docs/guides/troubleshooting.md#a-queue-is-not-emptied

  - interval: 1m
    input_series:
      - {series: 'fingerpost_source_set_aside_messages{job="fingerpost", instance="good", source="in"}', values: 0x30}
      - {series: 'fingerpost_source_set_aside_messages{job="fingerpost", instance="bad", source="in"}', values: 2x30}
    alert_rule_test:
      - alertname: FingerpostJobsSetAside
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, source: in, severity: warning}
            exp_annotations:
              summary: "Jobs that the source in of bad has set aside: 2."
              runbook: docs/guides/troubleshooting.md#a-queue-is-not-emptied

  - interval: 1m
    input_series:
      - {series: 'fingerpost_memory_used_bytes{job="fingerpost", instance="good", protocol="amqp"}', values: 40x30}
      - {series: 'fingerpost_memory_used_bytes{job="fingerpost", instance="bad", protocol="amqp"}', values: 40x30}
      - {series: 'fingerpost_memory_used_bytes{job="fingerpost", instance="good", protocol="mesh"}', values: 0x30}
      - {series: 'fingerpost_memory_used_bytes{job="fingerpost", instance="bad", protocol="mesh"}', values: 40x30}
      - {series: 'fingerpost_memory_limit_bytes{job="fingerpost", instance="good"}', values: 100x30}
      - {series: 'fingerpost_memory_limit_bytes{job="fingerpost", instance="bad"}', values: 100x30}
    alert_rule_test:
      - alertname: FingerpostMemoryHigh
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: warning}
            exp_annotations:
              summary: "bad uses 80% of limits.memory, and slows its senders."
              runbook: docs/guides/troubleshooting.md#memory-is-high

  - interval: 1m
    input_series:
      - {series: 'fingerpost_connections_refused_total{job="fingerpost", instance="good"}', values: 7x30}
      - {series: 'fingerpost_connections_refused_total{job="fingerpost", instance="bad"}', values: 0+1x30}
    alert_rule_test:
      - alertname: FingerpostConnectionsRefused
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: warning}
            exp_annotations:
              summary: "bad refuses clients at a connection limit."
              runbook: docs/guides/troubleshooting.md#a-client-cannot-connect

  - interval: 1m
    input_series:
      - {series: 'fingerpost_logins_failed_total{job="fingerpost", instance="good"}', values: 0+1x30}
      - {series: 'fingerpost_logins_failed_total{job="fingerpost", instance="bad"}', values: 0+60x30}
    alert_rule_test:
      - alertname: FingerpostLoginsFailing
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: warning}
            exp_annotations:
              summary: "Logins at bad keep failing."
              runbook: docs/guides/troubleshooting.md#a-client-cannot-connect

  - interval: 1m
    input_series:
      - {series: 'fingerpost_table_file_ok{job="fingerpost", instance="good", file="routes.yaml"}', values: 1x30}
      - {series: 'fingerpost_table_file_ok{job="fingerpost", instance="bad", file="routes.yaml"}', values: 0x30}
    alert_rule_test:
      - alertname: FingerpostTableFileRefused
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, file: routes.yaml, severity: warning}
            exp_annotations:
              summary: "bad has refused routes.yaml, and routes by its earlier content."
              runbook: docs/guides/troubleshooting.md#a-change-has-no-effect

  - interval: 1m
    input_series:
      - {series: 'fingerpost_table_file_drifted_routes{job="fingerpost", instance="good", file="routes.yaml"}', values: 1x30 0x60}
      - {series: 'fingerpost_table_file_drifted_routes{job="fingerpost", instance="bad", file="routes.yaml"}', values: 2x90}
    alert_rule_test:
      - alertname: FingerpostTableFileDrifted
        eval_time: 70m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, file: routes.yaml, severity: warning}
            exp_annotations:
              summary: "bad has edits that the next change of routes.yaml would undo."
              runbook: docs/guides/troubleshooting.md#a-table-file-has-drifted

  - interval: 1m
    input_series:
      - {series: 'fingerpost_users_refused_total{job="fingerpost", instance="good"}', values: 1x30}
      - {series: 'fingerpost_users_refused_total{job="fingerpost", instance="bad"}', values: 0x30}
      - {series: 'fingerpost_certificates_refused_total{job="fingerpost", instance="good"}', values: 0x30}
      - {series: 'fingerpost_certificates_refused_total{job="fingerpost", instance="bad"}', values: 0x20 1x10}
    alert_rule_test:
      - alertname: FingerpostSecretFileRefused
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: warning}
            exp_annotations:
              summary: "bad has refused a changed users, certificate or password file."
              runbook: docs/guides/troubleshooting.md#a-change-has-no-effect

  - interval: 1m
    input_series:
      - {series: 'fingerpost_cluster_quorum{job="fingerpost", instance="good"}', values: 1x23 0x6}
      - {series: 'fingerpost_cluster_quorum{job="fingerpost", instance="bad"}', values: 0x30}
    alert_rule_test:
      - alertname: FingerpostClusterNoQuorum
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: critical}
            exp_annotations:
              summary: "bad reaches no majority. It routes, and refuses edits."
              runbook: docs/guides/troubleshooting.md#the-cluster-refuses-edits

  - interval: 1m
    input_series:
      - {series: 'fingerpost_cluster_state{job="fingerpost", instance="good", state="ok"}', values: 1x30}
      - {series: 'fingerpost_cluster_state{job="fingerpost", instance="bad", state="ok"}', values: 0x30}
      - {series: 'fingerpost_cluster_state{job="fingerpost", instance="good", state="diverged"}', values: 0x30}
      - {series: 'fingerpost_cluster_state{job="fingerpost", instance="bad", state="diverged"}', values: 1x30}
    alert_rule_test:
      - alertname: FingerpostClusterMemberStuck
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, state: diverged, severity: critical}
            exp_annotations:
              summary: "bad does not follow the cluster: diverged."
              runbook: docs/guides/troubleshooting.md#the-cluster-refuses-edits

  - interval: 1m
    input_series:
      - {series: 'fingerpost_cluster_lag_entries{job="fingerpost", instance="good"}', values: 2x30}
      - {series: 'fingerpost_cluster_lag_entries{job="fingerpost", instance="bad"}', values: 2x30}
      - {series: 'fingerpost_cluster_applied_entry{job="fingerpost", instance="good"}', values: 0+9x30}
      - {series: 'fingerpost_cluster_applied_entry{job="fingerpost", instance="bad"}', values: 9x30}
    alert_rule_test:
      - alertname: FingerpostClusterLagging
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: warning}
            exp_annotations:
              summary: "bad is 2 entries behind the log."
              runbook: docs/guides/troubleshooting.md#the-cluster-refuses-edits

  - interval: 1m
    input_series:
      - {series: 'fingerpost_cluster_log_replicas{job="fingerpost", instance="good"}', values: 1x30}
      - {series: 'fingerpost_cluster_log_replicas{job="fingerpost", instance="bad"}', values: 3x5 2x25}
      - {series: 'fingerpost_cluster_log_replicas{job="fingerpost", instance="shrunk"}', values: 5x5 3x25}
      - {series: 'fingerpost_cluster_store_degraded{job="fingerpost", instance="shrunk", store="log"}', values: 0x30}
    alert_rule_test:
      - alertname: FingerpostClusterReplicaLost
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: warning}
            exp_annotations:
              summary: "bad sees only 2 current copies of the log."
              runbook: docs/guides/troubleshooting.md#the-cluster-refuses-edits

  - interval: 1m
    input_series:
      - {series: 'fingerpost_cluster_survivable_failures{job="fingerpost", instance="good", store="chunks"}', values: 0x30}
      - {series: 'fingerpost_cluster_survivable_failures{job="fingerpost", instance="bad", store="log"}', values: 1x30}
      - {series: 'fingerpost_cluster_survivable_failures{job="fingerpost", instance="bad", store="chunks"}', values: 0x30}
      - {series: 'fingerpost_cluster_store_degraded{job="fingerpost", instance="good", store="chunks"}', values: 0x30}
      - {series: 'fingerpost_cluster_store_degraded{job="fingerpost", instance="bad", store="log"}', values: 0x30}
      - {series: 'fingerpost_cluster_store_degraded{job="fingerpost", instance="bad", store="chunks"}', values: 1x30}
    alert_rule_test:
      - alertname: FingerpostClusterStoreDegraded
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, store: chunks, severity: warning}
            exp_annotations:
              summary: "bad lacks replicas of the chunks, which can survive 0 more failures."
              runbook: docs/guides/troubleshooting.md#a-member-has-a-warning

  - interval: 1m
    input_series:
      - {series: 'fingerpost_cluster_member_connected{job="fingerpost", instance="good", member="b"}', values: 1x24 0 1x4}
      - {series: 'fingerpost_cluster_member_connected{job="fingerpost", instance="bad", member="b"}', values: 0x30}
      - {series: 'fingerpost_cluster_member_connected{job="fingerpost", instance="bad", member="c"}', values: 1x30}
      - {series: 'fingerpost_cluster_member_linked{job="fingerpost", instance="good", member="b", protocol="mesh"}', values: 1x24 0 1x4}
      - {series: 'fingerpost_cluster_member_linked{job="fingerpost", instance="bad", member="c", protocol="mesh"}', values: 0x30}
    alert_rule_test:
      - alertname: FingerpostClusterLinkMissing
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, member: c, protocol: mesh, severity: warning}
            exp_annotations:
              summary: "bad has no mesh link to the member c."
              runbook: docs/guides/troubleshooting.md#a-member-has-a-warning
      - alertname: FingerpostClusterMemberDisconnected
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, member: b, severity: critical}
            exp_annotations:
              summary: "bad has no AMQP connection to the member b, and does not reach its receivers."
              runbook: docs/guides/troubleshooting.md#a-member-has-a-warning

  - interval: 1m
    input_series:
      - {series: 'fingerpost_oauth_keys_failing{job="fingerpost", instance="good"}', values: 0x30}
      - {series: 'fingerpost_oauth_keys_failing{job="fingerpost", instance="bad"}', values: 1x30}
    alert_rule_test:
      - alertname: FingerpostTokenKeysFailing
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: warning}
            exp_annotations:
              summary: "bad cannot load the issuer's keys, and refuses tokens with a new key."
              runbook: docs/guides/troubleshooting.md#a-client-cannot-connect

  - interval: 1m
    input_series:
      - {series: 'fingerpost_certificate_expiry_seconds{job="fingerpost", instance="good", key="http.tls", file="a.pem"}', values: 1296000x30}
      - {series: 'fingerpost_certificate_expiry_seconds{job="fingerpost", instance="bad", key="http.tls", file="a.pem"}', values: 1123200x30}
    alert_rule_test:
      - alertname: FingerpostCertificateExpiring
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, key: http.tls, file: a.pem, severity: warning}
            exp_annotations:
              summary: "The certificate a.pem of bad has expired, or will within 14 days."
              runbook: docs/guides/troubleshooting.md#a-client-cannot-connect

  - interval: 1m
    input_series:
      - {series: 'fingerpost_passed_hop_unreachable{job="fingerpost", instance="good", hop="amqp://old:5672"}', values: 0x23 1 0x6}
      - {series: 'fingerpost_passed_hop_unreachable{job="fingerpost", instance="bad", hop="amqp://old:5672"}', values: 0x20 1x10}
    alert_rule_test:
      - alertname: FingerpostBrokerUnreachable
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, hop: "amqp://old:5672", severity: critical}
            exp_annotations:
              summary: "Clients of bad wait for amqp://old:5672, or are turned away."
              runbook: docs/guides/troubleshooting.md#a-broker-is-unreachable

  - interval: 1m
    input_series:
      - {series: 'fingerpost_passed_stuck_links{job="fingerpost", instance="good"}', values: 0x10 2x5 0x15}
      - {series: 'fingerpost_passed_stuck_links{job="fingerpost", instance="bad"}', values: 0x20 2x10}
    alert_rule_test:
      - alertname: FingerpostMoveStuck
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: warning}
            exp_annotations:
              summary: "Links that have been moving for 30 s at bad: 2."
              runbook: docs/guides/troubleshooting.md#a-move-is-stuck

  - interval: 1m
    input_series:
      - {series: 'fingerpost_passed_waiting_addresses{job="fingerpost", instance="good"}', values: 0x10 2x5 0x15}
      - {series: 'fingerpost_passed_waiting_addresses{job="fingerpost", instance="bad"}', values: 0x20 2x10}
    alert_rule_test:
      - alertname: FingerpostMoveWaiting
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: warning}
            exp_annotations:
              summary: "Addresses whose move waits for routectl, as bad sees it: 2."
              runbook: docs/guides/troubleshooting.md#a-move-waits-for-routectl

  - interval: 1m
    input_series:
      - {series: 'fingerpost_passed_split_exchanges{job="fingerpost", instance="good"}', values: 0x10 2x5 0x15}
      - {series: 'fingerpost_passed_split_exchanges{job="fingerpost", instance="bad"}', values: 0x20 2x10}
    alert_rule_test:
      - alertname: FingerpostExchangeSplit
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: warning}
            exp_annotations:
              summary: "Exchanges whose new bindings go to the wrong broker at bad: 2."
              runbook: docs/guides/troubleshooting.md#new-bindings-go-to-the-wrong-broker

  - interval: 1m
    input_series:
      - {series: 'fingerpost_passed_split_transactions_total{job="fingerpost", instance="good"}', values: 0x10 1x20}
      - {series: 'fingerpost_passed_split_transactions_total{job="fingerpost", instance="bad"}', values: 0x22 1x8}
    alert_rule_test:
      - alertname: FingerpostTransactionSplit
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: critical}
            exp_annotations:
              summary: "bad rolls back transactions that span two brokers."
              runbook: docs/guides/troubleshooting.md#a-transaction-spans-two-brokers

  - interval: 1m
    input_series:
      - {series: 'fingerpost_passed_split_addresses{job="fingerpost", instance="good"}', values: 0x10 2x5 0x15}
      - {series: 'fingerpost_passed_split_addresses{job="fingerpost", instance="bad"}', values: 0x20 2x10}
    alert_rule_test:
      - alertname: FingerpostAddressSplit
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: warning}
            exp_annotations:
              summary: "Addresses whose senders and receivers are at different brokers, as bad sees it: 2."
              runbook: docs/guides/troubleshooting.md#an-address-is-split

  - interval: 1m
    input_series:
      - {series: 'fingerpost_problems{job="fingerpost", instance="good", type="hop", severity="error"}', values: 1x9 0 1x20}
      - {series: 'fingerpost_problems{job="fingerpost", instance="good", type="hop", severity="warning"}', values: 1x30}
      - {series: 'fingerpost_problems{job="fingerpost", instance="bad", type="credentials", severity="error"}', values: 0x4 1x25}
    alert_rule_test:
      - alertname: FingerpostLastingError
        eval_time: 19m
      - alertname: FingerpostLastingError
        eval_time: 21m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, type: credentials, severity: warning}
            exp_annotations:
              summary: "bad has had a problem of the type credentials for 15 minutes. routectl status says what to do."
              runbook: docs/guides/troubleshooting.md#status-lists-an-error

  - interval: 1m
    input_series:
      - {series: 'fingerpost_problems{job="fingerpost", instance="hung", type="receiver", severity="warning"}', values: 1x30}
      - {series: 'fingerpost_problems{job="fingerpost", instance="hung", type="receiver", severity="error"}', values: 0x10 1x20}
      - {series: 'fingerpost_problems{job="fingerpost", instance="failing", type="receiver", severity="warning"}', values: 1x30}
      - {series: 'fingerpost_route_failing{job="fingerpost", instance="failing", pattern="jobs"}', values: 1x30}
    alert_rule_test:
      - alertname: FingerpostLastingError
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: hung, type: receiver, severity: warning}
            exp_annotations:
              summary: "hung has had a problem of the type receiver for 15 minutes. routectl status says what to do."
              runbook: docs/guides/troubleshooting.md#status-lists-an-error

  - interval: 1m
    input_series:
      - {series: 'up{job="fingerpost", instance="bad"}', values: 1x10 stale}
    alert_rule_test:
      - alertname: FingerpostAbsent
        eval_time: 9m
      - alertname: FingerpostAbsent
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, severity: critical}
            exp_annotations:
              summary: "Prometheus knows no router in the job fingerpost."
              runbook: docs/guides/troubleshooting.md#prometheus-finds-no-router

  - interval: 1m
    input_series:
      - {series: 'fingerpost_log_lines_dropped_total{instance="good"}', values: 3x30}
      - {series: 'fingerpost_log_lines_dropped_total{instance="bad"}', values: 0+1x30}
    alert_rule_test:
      - alertname: FingerpostLogLinesDropped
        eval_time: 25m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: "bad drops lines of its log."
              runbook: docs/guides/troubleshooting.md#log-lines-are-missing

  - interval: 1m
    input_series:
      - {series: 'fingerpost_standbys_in_use{job="fingerpost", instance="good"}', values: 0x10 1x5 0x15}
      - {series: 'fingerpost_standbys_in_use{job="fingerpost", instance="bad"}', values: 0x20 1x10}
    alert_rule_test:
      - alertname: FingerpostStandbyInUse
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: warning}
            exp_annotations:
              summary: "bad uses a standby although the first broker answers, so messages may be stranded."
              runbook: docs/guides/troubleshooting.md#a-standby-is-in-use

  - interval: 1m
    input_series:
      - {series: 'fingerpost_route_outlier{instance="good", pattern="pay", address="amqp://b"}', values: 1x1 stale}
      - {series: 'fingerpost_route_outlier{instance="bad", pattern="pay", address="amqp://b"}', values: 1x30}
      - {series: 'fingerpost_route_down{instance="good", pattern="pay", address="route:b"}', values: _x21 1x3 stale}
      - {series: 'fingerpost_route_down{instance="bad", pattern="pay", address="route:b"}', values: 1x30}
      - {series: 'fingerpost_hop_standby_down{instance="good", hop="amqp://c"}', values: 1x5 stale}
      - {series: 'fingerpost_hop_standby_down{instance="bad", hop="amqp://c"}', values: 1x30}
    alert_rule_test:
      - alertname: FingerpostRouteOutlier
        eval_time: 25m
        exp_alerts:
          - exp_labels: {instance: bad, pattern: pay, address: "amqp://b", severity: warning}
            exp_annotations:
              summary: "At bad, the route from pay to amqp://b fails far more than its group. routectl status gives the reason."
              runbook: docs/guides/troubleshooting.md#messages-are-not-accepted
      - alertname: FingerpostRouteDown
        eval_time: 25m
        exp_alerts:
          - exp_labels: {instance: bad, pattern: pay, address: "route:b", severity: warning}
            exp_annotations:
              summary: "At bad, the route from pay to route:b is down, and misses messages."
              runbook: docs/guides/troubleshooting.md#a-route-is-down
      - alertname: FingerpostStandbyDown
        eval_time: 25m
        exp_alerts:
          - exp_labels: {instance: bad, hop: "amqp://c", severity: warning}
            exp_annotations:
              summary: "bad cannot reach the standby amqp://c."
              runbook: docs/guides/troubleshooting.md#a-standby-is-down

  - interval: 1m
    input_series:
      - {series: 'fingerpost_route_skipped_total{instance="good", pattern="WORK", address="route:jobs"}', values: 5x30}
      - {series: 'fingerpost_route_skipped_total{instance="bad", pattern="WORK", address="route:jobs"}', values: 0x20 1x10}
      - {series: 'fingerpost_route_skipped_total{instance="new", pattern="WORK", address="route:jobs"}', values: _x20 5x10}
    alert_rule_test:
      - alertname: FingerpostRouteSkipped
        eval_time: 25m
        exp_alerts:
          - exp_labels: {instance: bad, pattern: WORK, address: "route:jobs", severity: warning}
            exp_annotations:
              summary: "At bad, the route from WORK to route:jobs had no receiver, and has missed accepted messages. routectl status says why."
              runbook: docs/guides/troubleshooting.md#a-route-is-skipped
          - exp_labels: {instance: new, pattern: WORK, address: "route:jobs", severity: warning}
            exp_annotations:
              summary: "At new, the route from WORK to route:jobs had no receiver, and has missed accepted messages. routectl status says why."
              runbook: docs/guides/troubleshooting.md#a-route-is-skipped

  - interval: 1m
    input_series:
      - {series: 'fingerpost_dead_letters_total{job="fingerpost", instance="good", reason="rejected"}', values: 7x22 8x8}
      - {series: 'fingerpost_dead_letters_total{job="fingerpost", instance="bad", reason="rejected"}', values: 0+4x30}
    alert_rule_test:
      - alertname: FingerpostDeadLetters
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, reason: rejected, severity: warning}
            exp_annotations:
              summary: "bad keeps turning messages into dead letters: rejected."
              runbook: docs/guides/troubleshooting.md#messages-are-not-accepted

  - interval: 1m
    input_series:
      - {series: 'fingerpost_dead_letters_total{job="fingerpost", instance="good", reason="rejected"}', values: 0+0x20 1x40}
      - {series: 'fingerpost_dead_letters_total{job="fingerpost", instance="bad", reason="rejected"}', values: 0+0x20 43x40}
      - {series: 'fingerpost_dead_letters_total{job="fingerpost", instance="mixed", reason="rejected"}', values: 0+0x20 6x40}
      - {series: 'fingerpost_dead_letters_total{job="fingerpost", instance="mixed", reason="timeout"}', values: 0+0x20 6x40}
    alert_rule_test:
      - alertname: FingerpostDeadLetterBurst
        eval_time: 21m
        exp_alerts:
          - exp_labels: {job: fingerpost, instance: bad, severity: warning}
            exp_annotations:
              summary: "bad has made more than ten dead letters in five minutes."
              runbook: docs/guides/troubleshooting.md#messages-are-not-accepted
          - exp_labels: {job: fingerpost, instance: mixed, severity: warning}
            exp_annotations:
              summary: "mixed has made more than ten dead letters in five minutes."
              runbook: docs/guides/troubleshooting.md#messages-are-not-accepted

  - interval: 1m
    input_series:
      - {series: 'fingerpost_route_failing{instance="good", pattern="pay", address="link:1"}', values: _x22 1 1 stale}
      - {series: 'fingerpost_route_failing{instance="bad", pattern="pay", address="link:1"}', values: 1x21 stale}
      - {series: 'fingerpost_route_failing{instance="bad", pattern="pay", address="link:2"}', values: _x23 1x7}
    alert_rule_test:
      - alertname: FingerpostRouteFailing
        eval_time: 25m
        exp_alerts:
          - exp_labels: {instance: bad, pattern: pay, severity: warning}
            exp_annotations:
              summary: "At bad, a route or a receiver of pay fails a tenth of its copies or more. routectl status gives the reason."
              runbook: docs/guides/troubleshooting.md#messages-are-not-accepted
