// Package memberlogin is the SASL mechanism by which the members of a cluster log in to each other:
//
//	dialler → its nonce, its public key and its name
//	        ← the listener's nonce, or that the dialler is unlisted
//	dialler → its proof
//	        ← the listener's proof, with the outcome
//
// A proof is an Ed25519 signature of the prover's role, both names and both nonces. It is therefore
// of no use on another connection, in the other direction, or at a third member. Read [Dialler] first.
package memberlogin
