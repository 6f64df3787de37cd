package record

import (
	"bytes"

	"github.com/ostraka/ostraka/internal/fields"
)

// MaxScanDrives is the maximum number of drives in a NodeScanRequest: one for each bit of an
// element of NodeScanReply.Holders.
const MaxScanDrives = 64

// NodeScanRequest asks a node to scan several of its drives and to merge their pages.
type NodeScanRequest struct {
	// Scan is the request for every drive. Its Limit is the maximum number of names (keys and common
	// prefixes) in the merged page.
	Scan   ScanRequest
	Drives []uint16
	// Limits holds the Limit for each of Drives. A drive whose limit is 0 is not scanned.
	Limits []uint32
}

// NodeScanReply is the merged page of several drives. Every drive that responded has been read up
// to the last entry, or to its end if the page is not truncated.
type NodeScanReply struct {
	// Page has one entry for each distinct row of a key, so consecutive entries can have the same
	// name. For a common prefix, it has only the rows of the smallest key. Page.Over is unused.
	Page ScanReply
	// Holders has one element for each entry. Bit i is set if drive i of the request has that row.
	Holders []uint64
	// Drives is indexed like the drives of the request.
	Drives []ScannedDrive
}

// ScannedDrive describes one drive's part in a NodeScanReply.
type ScannedDrive struct {
	Responded bool         // if false, the page implies nothing about the drive's contents
	Names     int          // number of the page's names that the drive reported
	Over      []EndedEpoch // as in ScanReply
}

// AppendTo appends the encoding of m.
func (m *NodeScanRequest) AppendTo(b []byte) []byte {
	b = fields.AppendMessage(b, 1, m.Scan.AppendTo)
	b = fields.AppendUints(b, 2, m.Drives)
	return fields.AppendUints(b, 3, m.Limits)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *NodeScanRequest) Unmarshal(b []byte) error {
	*m = NodeScanRequest{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			f.Message(m.Scan.Unmarshal)
		case 2:
			m.Drives = fields.Uints[uint16](&f.Reader, MaxScanDrives)
		case 3:
			m.Limits = fields.Uints[uint32](&f.Reader, MaxScanDrives)
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *NodeScanReply) AppendTo(b []byte) []byte {
	b = fields.AppendMessage(b, 1, m.Page.AppendTo)
	b = fields.AppendUints(b, 2, m.Holders)
	for i := range m.Drives {
		b = fields.AppendMessage(b, 3, m.Drives[i].appendTo)
	}
	return b
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents. The rows stay encoded,
// as in an UndecodedScanReply.
func (m *NodeScanReply) Unmarshal(b []byte) error {
	*m = NodeScanReply{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			f.Message(func(b []byte) error { return m.Page.unmarshal(bytes.Clone(b), true) })
		case 2:
			m.Holders = fields.Uints[uint64](&f.Reader, maxEntries)
		case 3:
			if f.Room(len(m.Drives), MaxScanDrives) {
				m.Drives = append(m.Drives, ScannedDrive{})
				f.Message(m.Drives[len(m.Drives)-1].unmarshal)
			}
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

func (d *ScannedDrive) appendTo(b []byte) []byte {
	b = fields.AppendBool(b, 1, d.Responded)
	b = fields.AppendUint(b, 2, uint64(d.Names))
	return appendEnded(b, 3, d.Over)
}

func (d *ScannedDrive) unmarshal(b []byte) error {
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			d.Responded = f.Bool()
		case 2:
			d.Names = int(f.Uint(maxEntries))
		case 3:
			d.Over = f.ended()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}
