# A cluster of three routers; see docs/reference/kubernetes.md.
# Create the secrets fingerpost-nats and fingerpost-events first.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - services.yaml
  - statefulset.yaml
  - policies.yaml
  - relay.yaml # remove it unless router.yaml gets relay.keys
configMapGenerator: # Its name has a hash of the file, so a change starts a rollout that can be undone.
  - name: fingerpost
    files: [router.yaml]
    options:
      labels: {app.kubernetes.io/name: fingerpost}
images:
  - name: fingerpost
    newName: fingerpost # where you have pushed the image of deploy/Dockerfile
    newTag: 0.13.0 # the tag that you have pushed it with
