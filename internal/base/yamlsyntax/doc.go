// Package yamlsyntax names the character behind a syntax error of YAML, and says what to write. Read first: Explain.
package yamlsyntax
