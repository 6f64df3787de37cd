package declare

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/auth/iam"
)

// This file applies the policies, boundary and groups of a user, group or role. If the holder is
// blocked (see activation.go), it makes only the changes that take access away.

// grants applies a holder's declared policies. It adds new policies before removing old ones, so
// that access is not interrupted.
func (r *run) grants(h holder, want *Grants, has *iam.Grants, boundary string) {
	if want.Boundary != nil && h.kind != "Group" {
		r.boundary(h, *want.Boundary, boundary)
	}
	for i := range want.Inline {
		x := &want.Inline[i]
		text, ok := r.text(h.place, h.thing, &x.Document)
		if is, there := has.InlineText(x.Name); ok && (!there || meaning(is) != meaning(text)) {
			r.inline(h, x.Line, x.Name, is, text)
		}
	}
	if want.Attached != nil {
		r.attached(h, want.Attached, has.Attached)
	}
	for _, is := range has.Inline {
		if want.Inline != nil && !slices.ContainsFunc(want.Inline, func(x Inline) bool { return x.Name == is.Name }) {
			r.inline(h, h.line, is.Name, is.Text, "")
		}
	}
}

// changeAccess calls an IAM operation on a holder. If the holder is blocked, it does so only if
// onlyRestricts returns true.
func (r *run) changeAccess(h holder, onlyRestricts func() bool, change, operation string, form ...string) {
	if r.isBlocked(h.thing) && r.refresh() && !onlyRestricts() {
		r.withholdChange(h.line, h.thing, change)
		return
	}
	r.iam(h.place, h.line, h.thing, change, operation, append(h.on(), form...)...)
}

// boundary applies a permissions boundary. want is a name or ARN, and has is a stored reference.
func (r *run) boundary(h holder, want, has string) {
	if want == "" {
		if has != "" {
			never := func() bool { return false }
			r.changeAccess(h, never, "remove the permissions boundary", "Delete"+h.kind+"PermissionsBoundary")
		}
		return
	}
	arn, ok := r.arn(h.place, h.line, h.thing, want)
	current := shownARN(r.People, h.is.ID, has)
	if !ok || arn == current {
		return
	}
	narrows := func() bool {
		return has == "" || isWithin(r.managedText(h.place, arn), r.managedText(h.place, current))
	}
	r.changeAccess(h, narrows, "set the permissions boundary to "+want, "Put"+h.kind+"PermissionsBoundary", "PermissionsBoundary", arn)
}

// inline changes an inline policy from the text is to the text want. An empty text is no policy.
func (r *run) inline(h holder, line int, name, is, want string) {
	set := func(change, text string) {
		form := append(h.on(), "PolicyName", name)
		if text == "" {
			r.iam(h.place, line, h.thing, change, "Delete"+h.kind+"Policy", form...)
		} else {
			r.iam(h.place, line, h.thing, change, "Put"+h.kind+"Policy", append(form, "PolicyDocument", text)...)
		}
	}
	change := "put inline policy " + name
	if want == "" {
		change = "remove inline policy " + name
	}
	if !r.isBlocked(h.thing) || isWithin(want, is) {
		set(change, want)
		return
	}
	if common, ok := intersection(is, want); ok && !isWithin(is, want) {
		set("apply the restrictions of inline policy "+name, common)
	}
	r.withholdChange(line, h.thing, change)
}

// attached applies the managed policies. want has names or ARNs, and has has stored references.
func (r *run) attached(h holder, want, has []string) {
	var attached, wanted []string
	for _, ref := range has {
		attached = append(attached, shownARN(r.People, h.is.ID, ref))
	}
	for _, name := range want {
		arn, ok := r.arn(h.place, h.line, h.thing, name)
		if !ok {
			continue
		}
		wanted = append(wanted, arn)
		if !slices.Contains(attached, arn) {
			onlyDenies := func() bool { return isWithin(r.managedText(h.place, arn), "") }
			r.changeAccess(h, onlyDenies, "attach policy "+name, "Attach"+h.kind+"Policy", "PolicyArn", arn)
		}
	}
	for _, arn := range missing(attached, wanted) {
		onlyAllows := func() bool { return isWithin("", r.managedText(h.place, arn)) }
		r.changeAccess(h, onlyAllows, "detach policy "+arn[strings.LastIndexByte(arn, '/')+1:], "Detach"+h.kind+"Policy", "PolicyArn", arn)
	}
}

// memberships applies the groups of a user. want has names, and has has unique IDs.
func (r *run) memberships(h holder, want, has []string) {
	var current []string
	for _, id := range has {
		if g, err := r.People.Groups.ByID(h.is.ID, id); err == nil {
			current = append(current, g.Name)
		}
	}
	contains := func(list []string, name string) bool {
		return slices.ContainsFunc(list, func(s string) bool { return strings.EqualFold(s, name) })
	}
	for _, g := range want {
		if !contains(current, g) {
			onlyDenies := func() bool { return r.groupOnlyDenies(h.place, g) }
			r.changeAccess(h, onlyDenies, "add to group "+g, "AddUserToGroup", "GroupName", g)
		}
	}
	for _, g := range current {
		if !contains(want, g) {
			onlyAllows := func() bool { return r.groupOnlyAllows(h.place, g) }
			r.changeAccess(h, onlyAllows, "remove from group "+g, "RemoveUserFromGroup", "GroupName", g)
		}
	}
}

// unknownPolicy stands for a policy that cannot be read. It is not valid, so it counts as both
// allowing and denying.
const unknownPolicy = "?"

// managedText returns the document of a managed policy.
func (r *run) managedText(p place, arn string) string {
	for _, x := range iam.ProvidedPolicies() {
		if x.ARN == arn {
			return x.Text
		}
	}
	_, _, _, name, _ := iam.ParseARN(arn)
	if m := get(p, &r.People.Policies, name); m != nil {
		return cmp.Or(m.Text(), unknownPolicy)
	}
	return unknownPolicy
}

// groupTexts returns the documents of all policies of a group.
func (r *run) groupTexts(p place, name string) (texts []string) {
	g := get(p, &r.People.Groups, name)
	if g == nil {
		return []string{unknownPolicy}
	}
	for _, x := range g.Inline {
		texts = append(texts, x.Text)
	}
	for _, ref := range g.Attached {
		texts = append(texts, r.managedText(p, shownARN(r.People, p.is.ID, ref)))
	}
	return texts
}

func (r *run) groupOnlyDenies(p place, name string) bool {
	return !slices.ContainsFunc(r.groupTexts(p, name), func(text string) bool { return !isWithin(text, "") })
}

func (r *run) groupOnlyAllows(p place, name string) bool {
	return !slices.ContainsFunc(r.groupTexts(p, name), func(text string) bool { return !isWithin("", text) })
}
