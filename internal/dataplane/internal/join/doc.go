// Package join has the parts of a site's join to a hub that need no lock: which names a site shares, the
// hub's answer for a name, and the forms in which the hub sends its answers and stores its sites. Read
// [Decide] first.
package join
