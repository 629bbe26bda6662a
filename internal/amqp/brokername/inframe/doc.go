// Package inframe finds the names that an attach or a message carries beside its address, and holds
// them to a user's list. It is pure. Read [CheckAttach] and [ReadHead].
package inframe
