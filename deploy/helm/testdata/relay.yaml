# The relay, with users but without TLS.
image: {pullSecrets: [registry]}
clientNamespaces: [shop]
users: {secretName: users}
relay: {secretName: relay}
monitoring: {enabled: true}
