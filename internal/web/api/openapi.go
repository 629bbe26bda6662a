package api

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"

	"gopkg.in/yaml.v3"
)

//go:embed openapi.yaml
var description []byte

// descriptionJSON converts the description once, since anybody may ask for it.
var descriptionJSON = sync.OnceValues(func() (json.RawMessage, error) {
	var document map[string]any
	if err := yaml.Unmarshal(description, &document); err != nil {
		return nil, fmt.Errorf("read openapi.yaml: %w", err)
	}
	return json.Marshal(document)
})

func (c *call) describe() error {
	document, err := descriptionJSON()
	if err != nil {
		return err
	}
	return c.reply(http.StatusOK, document)
}
