// Package addressmap arranges a survey and its moves for the console's addresses page. It does no
// I/O. Read [New] first.
//
// In a cluster, the picture has the clients and hops of all members, and not the links between
// members. Of a member that has not answered, it has only the routes to its receivers.
package addressmap
