package routetable

import (
	"slices"
	"testing"
)

func TestScopeHoldsEachNameThatABrokerReads(t *testing.T) {
	sc := mustScope(t, []string{"a.*"}, []string{"amqp://b/a.*", "amqp://b/x::y", "amqp://b/topic://t.*", "amqp://own/*", "route:a.*", "null"})
	allowed := []string{
		"a.x --> amqp://b/a.x,a.y", "a.x --> amqp://b/a.x::a.q", "a.* --> amqp://b/a.$1,a.audit", "a.* --> amqp://b/$0::$0", "a.x --> amqp://b/x::y",
		"a.x --> amqp://b/a.x.> ; mode=link", "a.x --> amqp://b/topic://t.x,t.y", "a.x --> amqp://own/>,q", "a.x,y --> amqp://b/$0 ; encode=percent",
	}
	refused := []string{
		"a.x --> amqp://b/a.x,b.q", "a.x --> amqp://b/a.x::b.q ; mode=link", "a.* --> amqp://b/a.$1,b.q", "a.* --> amqp://b/a.x,$1",
		"a.* --> amqp://b/a.x::a$1", "a.x,b.q --> amqp://b/$0", "a.x --> amqp://b/a.x,>", "a.x --> amqp://b/a.> ; mode=link",
		"a.x --> route:a.x,b.q", "a.x --> null ; dead-letter=a.x,b.q",
	}
	for _, line := range slices.Concat(allowed, refused) {
		_, err := editWithin(New(), sc, scanText(t, line+"\n").Op(LoadReplace))
		if isAllowed := slices.Contains(allowed, line); isAllowed && err != nil || !isAllowed && !isScopeError(err) {
			t.Errorf("%s: %v", line, err)
		}
	}
}
