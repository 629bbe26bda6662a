# A second version of the app, which serves another path. Its components are the same builds.
deployments:
  hello-next:
    app: hello
    components:
      frontend: {hash: aaaaaaa, routes: [{id: 0, rule: "PathPrefix(`/{{.Vars.sub}}/next`)"}], dependencies: {backend: {type: KubeFox}}}
      backend:  {hash: bbbbbbb, defaultHandler: true, envVarSchema: {who: {required: true}}}
