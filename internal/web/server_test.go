package web

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestApplicationsAreRefusedOnlyUntilTheRouterIsFirstReady(t *testing.T) {
	isReady := false
	h := &onceReady{isReady: func() bool { return isReady }, next: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
	for i, step := range []struct {
		isReady bool
		want    int
	}{{false, http.StatusServiceUnavailable}, {true, http.StatusOK}, {false, http.StatusOK}} {
		isReady = step.isReady
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("GET", "/router/manager", nil))
		if w.Code != step.want {
			t.Errorf("request %d: got %d, want %d", i, w.Code, step.want)
		}
	}
}
