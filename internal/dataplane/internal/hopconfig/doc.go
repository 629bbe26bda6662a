// Package hopconfig holds the settings with which hops are dialled, and says which login and which container
// id a connection gets. Read [Hops.ForDial] first. The lock of [ContainerIDs] is a leaf.
package hopconfig
