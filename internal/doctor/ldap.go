package doctor

// LDAPFailing is the code of FailingLDAP.
const LDAPFailing = "LDAP_FAILING"

// FailingLDAP returns the finding that the last request to the LDAP directory has failed.
func FailingLDAP(cause string) Finding {
	return Finding{Code: LDAPFailing, Severity: Warning,
		Summary: "Requests to the LDAP directory fail, so some or all of its users cannot sign in.",
		Details: []string{cause},
		Branches: []Branch{branch(manual(Review,
			"Check the directory, its certificate, and the account, groups and files that --ldap-file names. Sign-ins resume automatically."))}}
}
