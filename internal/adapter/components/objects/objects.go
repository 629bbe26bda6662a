package objects

import (
	"maps"

	"github.com/fingerpost/fingerpost/internal/adapter/components/rules"
)

// Objects are what the broker goes by: which components there are, in which environments, and what is released. A change makes new ones.
type Objects struct {
	Platform            string                         `yaml:"platform"`
	Adapters            []Identity                     `yaml:"adapters"` // components of the platform: where requests come in, and go out
	Environments        map[string]*Environment        `yaml:"environments"`
	VirtualEnvironments map[string]*VirtualEnvironment `yaml:"virtualEnvironments"`
	Deployments         map[string]*Deployment         `yaml:"deployments"`
	HTTPAdapters        map[string]*HTTPAdapter        `yaml:"httpAdapters"`
	Manifests           map[string]*Manifest           `yaml:"manifests"`
	Releases            map[string]map[string]Release  `yaml:"releases"`   // by virtual environment and app: before those that the virtual environment has
	Components          []Identity                     `yaml:"components"` // who the holder of a token is

	dir   string            // of the file; the paths of secrets are relative to it
	texts map[string]string // see Texts
}

// Texts returns the YAML text of each object of the file, by name, with literal secrets hidden.
// The caller must not change the map.
func (o *Objects) Texts() map[string]string { return o.texts }

// WithDeployment returns a copy of the objects in which d is the deployment of that name.
func (o *Objects) WithDeployment(name string, d *Deployment) *Objects {
	n := new(*o)
	put(&n.Deployments, map[string]*Deployment{name: d})
	return n
}

// Identity is a component, and the token that it shows.
type Identity struct {
	App     string `yaml:"app"`
	Name    string `yaml:"name"`
	Type    string `yaml:"type"` // empty is KubeFox for components
	Hash    string `yaml:"hash"`
	Pod     string `yaml:"pod"`     // of an adapter; empty is any
	Token   Secret `yaml:"token"`   // empty: it is known by something else
	Dialect string `yaml:"dialect"` // D3 or D4; empty: it shows
}

// Environment is a set of variables.
type Environment struct {
	Policy  string            `yaml:"policy"` // testing or stable; empty is testing
	Vars    rules.WrittenVars `yaml:"vars"`
	Secrets map[string]Secret `yaml:"secrets"`
}

// VirtualEnvironment is an environment with changes, and what is released to it.
type VirtualEnvironment struct {
	Environment string             `yaml:"environment"`
	Vars        rules.WrittenVars  `yaml:"vars"`
	Secrets     map[string]Secret  `yaml:"secrets"`
	Release     map[string]Release `yaml:"release"`  // by app
	Manifest    string             `yaml:"manifest"` // whose variables and adapters what is released has, and no others; empty: those of the environment
}

// Manifest is what a release was made with.
type Manifest struct {
	Vars         rules.WrittenVars       `yaml:"vars"`
	Secrets      map[string]Secret       `yaml:"secrets"`
	HTTPAdapters map[string]*HTTPAdapter `yaml:"httpAdapters"`
}

// Release is a deployment that takes the requests of an app which name none.
type Release struct {
	AppDeployment string `yaml:"appDeployment"` // empty: the app is not released
	Version       string `yaml:"version,omitempty"`
}

// Deployment is components of an app that belong together.
type Deployment struct {
	App        string                `yaml:"app"`
	Version    string                `yaml:"version"`
	Available  *bool                 `yaml:"available"` // nil is true: only what is available can be released
	Components map[string]*Component `yaml:"components"`
}

// Component is a component of a deployment, as it says of itself when it registers.
type Component struct {
	Type           string                `yaml:"type" json:"type"`
	Hash           string                `yaml:"hash" json:"hash"`
	Image          string                `yaml:"image" json:"image,omitempty"`
	Routes         []ComponentRoute      `yaml:"routes" json:"routes"`
	DefaultHandler bool                  `yaml:"defaultHandler" json:"defaultHandler,omitempty"`
	EnvVarSchema   map[string]VarSchema  `yaml:"envVarSchema" json:"envVarSchema,omitempty"`
	Dependencies   map[string]Dependency `yaml:"dependencies" json:"dependencies,omitempty"`

	registered bool
}

// Registered reports whether the routes come from a registration, which no operator has checked.
func (c *Component) Registered() bool { return c.registered }

// WithRegistration is the component with what it registered, where the deployment says nothing.
func (c *Component) WithRegistration(def *Component) *Component {
	full := *c
	full.registered = true
	full.Routes, full.DefaultHandler = def.Routes, c.DefaultHandler || def.DefaultHandler
	if c.EnvVarSchema == nil {
		full.EnvVarSchema = def.EnvVarSchema
	}
	if c.Dependencies == nil {
		full.Dependencies = def.Dependencies
	}
	return &full
}

// ComponentRoute is a route of a component; its id is the component's own.
type ComponentRoute struct {
	ID           int                  `yaml:"id" json:"id"`
	Rule         string               `yaml:"rule" json:"rule"`
	Priority     int                  `yaml:"priority" json:"priority,omitempty"` // not looked at
	EnvVarSchema map[string]VarSchema `yaml:"envVarSchema" json:"envVarSchema,omitempty"`
}

// VarSchema says what a component expects of a variable.
type VarSchema struct {
	Type     string `yaml:"type" json:"type,omitempty"` // Array, Boolean, Number, String; empty is any
	Required bool   `yaml:"required" json:"required"`
}

// Dependency is what a component calls.
type Dependency struct {
	Type string `yaml:"type" json:"type"`
}

// HTTPAdapter is a place outside that components call by name.
type HTTPAdapter struct {
	URL                string            `yaml:"url"` // a template, as the headers' values are
	Headers            map[string]string `yaml:"headers"`
	InsecureSkipVerify bool              `yaml:"insecureSkipVerify"`
	FollowRedirects    string            `yaml:"followRedirects"` // Never (default), SameHost, Always
}

// Types of components.
const (
	TypeKubeFox     = "KubeFox"
	TypeHTTPAdapter = "HTTPAdapter"
	TypeDBAdapter   = "DBAdapter"
	TypeBroker      = "Broker"
)

// ReleasesOf is what is released to a virtual environment, by app.
func (o *Objects) ReleasesOf(environment string) map[string]Release {
	all := mergedMap(o.VirtualEnvironments[environment].Release, o.Releases[environment])
	maps.DeleteFunc(all, func(_ string, r Release) bool { return r.AppDeployment == "" })
	return all
}

// IsAvailable reports whether the deployment may be released.
func (d *Deployment) IsAvailable() bool { return d.Available == nil || *d.Available }
