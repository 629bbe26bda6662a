// Package oauthclient fetches the tokens with which the router logs in to a hop, by the client credentials
// grant of OAuth 2 (RFC 6749, 4.4). All connections to the hop share one token. Read [Source.Token] first.
package oauthclient
