//go:build heavy

package interop

import "testing"

func TestWhatAJMSSenderBelievesIsWhatArrives(t *testing.T) {
	needsACore(t)
	playTogether(t, troubleCases("", map[string]plainSender{"Qpid JMS": sendByProgram(append(compileJMS(t), "Defaults")...)}))
}
