package dataplane_test

// join makes the router a site of a hub, and waits until the hub has taken it.
func (r *router) join(hub *router, names ...string) {
	r.t.Helper()
	if err := r.node.Join(hub.url, names...); err != nil {
		r.t.Fatal(err)
	}
	r.awaitJoined()
}

func (r *router) awaitJoined() {
	r.t.Helper()
	r.until("the site has joined", func() bool {
		state, _ := r.node.Hub()
		return state.IsJoined
	})
}
