#!/bin/bash
# Renders and checks the chart and the kustomize folders, without a cluster. Run it in the root of
# the repository, with helm and kustomize on the PATH.
set -euo pipefail
chart=deploy/helm/fingerpost
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

helm lint --quiet --strict $chart
for values in deploy/helm/testdata/*.yaml; do
	helm lint --quiet --strict $chart -f "$values"
	helm template east $chart -f "$values" >/dev/null
done

# refuses VALUES TEXT checks that the chart refuses those values, with that text.
refuses() {
	if helm template east $chart --set "$1" >"$scratch/refusal" 2>&1 || ! grep -q "$2" "$scratch/refusal"; then
		echo "the chart does not refuse $1 with the text \"$2\"" >&2
		exit 1
	fi
}
refuses member=5 member
refuses members=2 members
refuses resources.limits.memory=1G memory
refuses home.url=broker:5671 url
refuses home.ca=/ca.pem home.url
refuses home.url=amqps://broker:5671 'in clear'
refuses home.url=amqp://broker:5672,tls.secretName=tls 'in clear'
refuses 'home.url=amqp://broker:5672,config.hops[0].url=amqp://other,config.hops[0].allowInsecurePlain=true' 'in clear'
refuses relay.secretName=keys,tls.secretName=tls 'speaks no TLS'
refuses join.url=hub:5671 url
refuses join.url=amqps://hub join.names
refuses 'join.names={NEWS}' join.url
refuses 'join.url=amqps://hub,join.names={NEWS},join.user=east' join.secretName
refuses 'join.url=amqps://hub,join.names={NEWS},join.secretName=hub' join.user
refuses 'join.url=amqp://hub,join.names={NEWS},join.ca=/ca.pem' join.ca
refuses 'join.url=amqps://hub,join.names={NEWS},home.url=amqps://hub,tls.secretName=tls' 'the same'
refuses 'join.url=amqps://hub,join.names={topic:prices}' rembus.enabled
refuses enabled=yes enabled
refuses tolerations=all tolerations
refuses podAnnotations.scrape=true podAnnotations
refuses 'podAnnotations.router\.yaml=x' 'use config'
for repository in f:1 r.example/f:0.8.0 r.example:5000/f:latest r.example/f@sha256:0123 r.example/f:1@sha256:0123; do
	refuses "image.repository=$repository" image.tag
done

# The notes have a command to paste, from which a shell must read home.url unchanged.
url="amqps://a\$(false)'b;c"
command=$(helm install east $chart --dry-run=client --set tls.secretName=tls --set-literal "home.url=$url" | grep '^  routectl add')
if [ "$(bash -c "echo $command")" != "routectl add MAIN $url --mode link" ]; then
	echo "the chart's notes do not quote home.url: $command" >&2
	exit 1
fi

deploy/helm/generate.sh "$scratch/generated"
find "$scratch/generated" -type f -printf '%P\n' | while read -r file; do
	if ! diff -u "deploy/$file" "$scratch/generated/$file"; then
		echo "deploy/$file differs from the chart: run make manifests" >&2
		exit 1
	fi
done

find deploy -name kustomization.yaml -printf '%h\n' | while read -r folder; do
	kustomize build "$folder" >/dev/null
done
