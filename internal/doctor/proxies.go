package doctor

// ClientAddressUnknown is the code of the finding about a reverse proxy that hides its clients.
const ClientAddressUnknown = "CLIENT_ADDRESS_UNKNOWN"

// HiddenClients returns the finding for a proxy whose requests were denied because the client's
// address was unknown. If proxy is empty, it returns nothing.
func HiddenClients(proxy string) []Finding {
	if proxy == "" {
		return nil
	}
	return []Finding{{
		Code:     ClientAddressUnknown,
		Severity: Warning,
		Summary:  "A policy with aws:SourceIp denies requests, because no trusted-proxy reports the client's address.",
		Details:  []string{"the latest such request came through " + proxy},
		Tenant:   true,
		Branches: []Branch{
			branch(manual(Review, "If that address is your reverse proxy, add it to trusted-proxy on every node and gateway, "+
				"and restart them. The proxy must set X-Forwarded-For.")),
		},
	}}
}
