package app

import (
	"errors"
	"fmt"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// Address says how the receivers of some addresses get their messages.
type Address struct {
	// Pattern matches the addresses, like the pattern of a route. Default: required.
	Pattern string `yaml:"pattern"`
	// Distribution is `share`, so that each message goes to one receiver, or `copy`, so that every
	// receiver gets it. Default: required.
	Distribution string `yaml:"distribution"`
}

// addressRules compiles the key addresses, and returns all that is wrong with it.
func (c *Config) addressRules() ([]dataplane.AddressRule, error) {
	var rules []dataplane.AddressRule
	var all faults
	for i, a := range c.Addresses {
		path := fmt.Sprintf("addresses[%d]", i)
		if a.Distribution != "share" && a.Distribution != "copy" {
			all.add(c.at(path+".distribution", fmt.Errorf("%q: write share or copy", a.Distribution)))
		}
		rule, err := dataplane.NewAddressRule(a.Pattern, a.Distribution == "share")
		if a.Pattern == "" {
			err = errors.New(`it is missing: write a pattern such as "jobs/*"`)
		}
		if err != nil {
			all.add(c.at(path+".pattern", err))
		}
		rules = append(rules, rule)
	}
	return rules, all.err()
}

// useAddresses applies the key addresses of a configuration that was validated.
func (a *App) useAddresses(c *Config) {
	rules, _ := c.addressRules()
	a.node.SetAddressRules(rules)
}
