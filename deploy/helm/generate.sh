#!/bin/bash
# Usage: generate.sh DIR. Writes the files of deploy/kubernetes* that come from the chart into the
# same folders under DIR. Run it in the root of the repository, with helm on the PATH.
set -euo pipefail
out=$1

# render TEMPLATE FLAG... prints a template without Helm's comments. It also drops Helm's own labels,
# and that of the release: these folders' selectors never had it, and a selector cannot be changed.
render() {
	local template=$1
	shift
	helm template fingerpost deploy/helm/fingerpost --show-only "templates/$template" "$@" |
		sed -e '1d' -e '/^# Source: /d' -e '/^$/d' -e 's|, app.kubernetes.io/instance: "fingerpost"||' \
			-e 's|, app.kubernetes.io/managed-by: Helm, helm.sh/chart: "[^"]*"||'
}

# write FILE saves its input.
write() {
	mkdir -p "$(dirname "$out/$1")"
	{
		echo '# "make manifests" generates this file from the Helm chart.'
		cat
	} >"$out/$1"
}

# The chart keeps router.yaml in an annotation of the pods. Kustomize makes a ConfigMap of it.
annotation='/^        router.yaml: |$/,/^    spec:$/'

configuration() {
	render statefulset.yaml "$@" | sed -n "${annotation}s/^          //p"
}

configuration | write kubernetes/router.yaml
render statefulset.yaml |
	sed -e "$annotation{/^    spec:$/!d;}" \
		-e 's/downwardAPI: .*/configMap: {name: fingerpost}/' \
		-e 's/image: .*/image: fingerpost/' |
	write kubernetes/statefulset.yaml
render services.yaml | write kubernetes/services.yaml
render policies.yaml | write kubernetes/policies.yaml
# The checksum would not follow a user's edit of the file.
render relay.yaml --set relay.secretName=unused | sed '/checksum.config/d' | write kubernetes/relay.yaml

configuration --set tls.secretName=fingerpost-tls,users.secretName=fingerpost-users \
	--set home.url=amqps://broker:5671,home.ca=/etc/fingerpost-tls/ca.crt |
	write kubernetes-secure/router.yaml
