package trust

// Doubt is the previous name of ReportHandshakeFailure.
//
// Deprecated: Use ReportHandshakeFailure.
func (m *Manager) Doubt() { m.ReportHandshakeFailure() }
