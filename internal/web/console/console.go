package console

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"embed"
	"fmt"
	"net/http"
	"path"
	"strings"
	"time"
)

//go:embed static/*.js static/*.css static/*.svg static/pages static/lib
var files embed.FS

//go:embed static/index.html
var page string

// FilesPattern is where ServeFile belongs in a ServeMux. Shorter paths belong to the Rembus gateway.
const FilesPattern = "GET /api/v1/console/{file...}"

// ServeFile serves a script, a style sheet or an image. None of them holds anything of the router's.
func ServeFile(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("file")
	content, err := files.ReadFile("static/" + name)
	if err != nil {
		http.NotFound(w, r)
		return
	}
	h := w.Header()
	h.Set("Content-Type", mediaType(name))
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-cache") // After an upgrade, no old module may meet a new one.
	h.Set("ETag", fmt.Sprintf(`"%.12x"`, sha256.Sum256(content)))
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
}

// mediaType does not ask the system, whose table may call a script plain text.
func mediaType(name string) string {
	switch path.Ext(name) {
	case ".js":
		return "text/javascript; charset=utf-8"
	case ".css":
		return "text/css; charset=utf-8"
	case ".svg":
		return "image/svg+xml"
	}
	return "text/plain; charset=utf-8"
}

// ServePage writes the console's HTML, which begins at the page with the given name.
//
// Its policy allows only scripts with a nonce, and the modules that these import. 'self' would also
// allow what Rembus components answer at the same origin.
func ServePage(w http.ResponseWriter, status int, name string) {
	nonce := rand.Text()
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'nonce-"+nonce+"'; style-src 'nonce-"+nonce+"'; "+
		"connect-src 'self'; img-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
	w.WriteHeader(status)
	strings.NewReplacer("NONCE", nonce, "PAGE", name).WriteString(w, page)
}
