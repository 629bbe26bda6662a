package mesh

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// Private topics are routes in a second table, which is never shared with other routers:
//
//	@T --> null        T is private
//	@T --> peer:NAME   NAME may use it

// grantPattern returns the pattern that matches exactly one topic in the table of grants.
func grantPattern(topic string) string {
	pattern, _ := routetable.QuotePattern("@" + topic)
	return pattern
}

// allowed reports whether a topic is public or granted to the name.
func (m *Mesh) allowed(name, topic string) bool {
	var scratch [1]routetable.Group
	groups := m.opts.Grants.Snapshot().LookupInto(scratch[:0], "@"+topic, nil)
	for hop := range hopsOf(groups) {
		if hop.Scheme == "peer" && hop.Name == name {
			return true
		}
	}
	return len(groups) == 0
}

// handleGrant runs private_topic, public_topic, authorize or unauthorize.
func (c *conn) handleGrant(f *wire.Frame, cmd *command) (wire.Status, []byte) {
	if strings.HasSuffix(*cmd.Cmd, "authorize") && wire.NameProblem(cmd.CID) != "" {
		return wire.StatusError, nil
	}
	if bad := wire.NameProblem(f.Name); bad != "" {
		return commandResult(false, "bad topic: "+bad)
	}
	pattern := grantPattern(string(f.Name))
	hop := hopOf(cmd.CID)
	changes := []admin.Command{admin.Add{Route: routetable.NewRoute(pattern, routetable.NullAddress)}}
	switch *cmd.Cmd {
	case "public_topic":
		changes = []admin.Command{admin.DeletePattern{Pattern: pattern}}
	case "authorize":
		changes = append(changes, admin.Add{Route: routetable.NewRoute(pattern, hop)})
	case "unauthorize":
		changes = []admin.Command{admin.Delete{Pattern: pattern, Address: hop}}
	}
	caller := admin.Caller{User: c.login.Name, Remote: c.from, Via: "mesh", Role: access.RoleOperator}
	_, err := c.mesh.grants.Do(caller, admin.Apply{Commands: changes})
	if err != nil {
		c.mesh.opts.Log.Error("failed to change a private topic", "by", c.login.Name, "error", err)
	}
	return commandResult(err == nil, "not done")
}

// privateTopics returns the response to private_topics_config: the users of each private topic.
func (m *Mesh) privateTopics() []byte {
	lists := map[string][]string{}
	for r := range m.opts.Grants.Snapshot().Routes() {
		topic, ok := unquoted(strings.TrimPrefix(r.Pattern, "@"))
		if !ok {
			continue
		}
		if _, there := lists[topic]; !there {
			lists[topic] = nil
		}
		if name, ok := strings.CutPrefix(r.Address, "peer:"); ok {
			lists[topic] = append(lists[topic], strings.ReplaceAll(name, "$$", "$"))
		}
	}
	for _, l := range lists {
		slices.Sort(l)
	}
	return wire.AppendLists(nil, lists)
}

// privateTopicNames lists the private topics.
func (m *Mesh) privateTopicNames() (topics []string) {
	for r := range m.opts.Grants.Snapshot().Routes() {
		if topic, ok := unquoted(strings.TrimPrefix(r.Pattern, "@")); ok {
			topics = append(topics, topic)
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

func (m *Mesh) mayUse(s *session, topic string) bool {
	return !m.hasPrivateTopics.Load() || s.isMember.Load() || s.isOfMember() || m.allowed(s.name, topic)
}

// linkMayUse is mayUse for the name of a link to another router.
func (m *Mesh) linkMayUse(link, topic string) bool {
	return !m.hasPrivateTopics.Load() || m.isMemberName(link) || m.allowed(link, topic)
}

// checkTopic returns the reason why a session may not use a topic, or "" if it may.
func (m *Mesh) checkTopic(s *session, topic string) string {
	if bad := wire.NameProblem(topic); bad != "" {
		return "bad topic: " + bad
	}
	if !m.mayUse(s, topic) {
		return "unauthorized"
	}
	return ""
}

// mayReceive reports whether a subscriber may receive a private topic. Admins always may.
func (m *Mesh) mayReceive(s *session, topic string) bool {
	return m.allowed(s.name, topic) || m.isAdmin(s.name) || s.isMember.Load()
}

func (m *Mesh) isAdmin(name string) bool { return (*m.admins.Load())[name] }
