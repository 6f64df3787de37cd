package admin

import "github.com/ostraka/ostraka/admin/adminapi"

// lowOnInodes reports whether the free inodes are below the reserve. n may be nil.
func lowOnInodes(n *adminapi.InodeStatus) bool { return n != nil && n.Free < n.Reserve }
