// Package backoff spaces the attempts of a loop that reconnects or retries. Read first: Backoff.Next.
package backoff
