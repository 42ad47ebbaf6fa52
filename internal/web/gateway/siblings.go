package gateway

// Sibling returns a gateway without routes for another cluster. It has the options of g, and shares its sessions, so that one login
// applies to both. The backends must therefore accept the same credentials.
func (g *Gateway) Sibling(b Backend) *Gateway {
	o := g.opts
	o.Backend, o.PageBackend = b, nil
	sibling := New(o)
	sibling.sessions = g.sessions
	return sibling
}

// ActAs calls do with a caller of pages, for work that outlives the request that has authenticated id.
func (g *Gateway) ActAs(id Identity, do func(*Caller)) {
	c := &Caller{Identity: id, gateway: g, isOnPage: true}
	defer c.release()
	do(c)
}
