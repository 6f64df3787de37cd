package policy

import (
	"encoding/base64"
	"errors"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// condition is one test in a policy's Condition element: an operator, a condition key, and the
// values to compare it with.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_elements_condition_operators.html
type condition struct {
	operator
	key      *key
	set      setOperator
	ifExists bool
	operands []operand
}

// operator is a parsed condition operator such as StringNotLike.
type operator struct {
	compare comparison
	is      relation // ordering to test, for numbers and dates
	negated bool
}

type comparison uint8

const (
	compareText comparison = iota
	compareFold            // case-insensitive
	compareLike            // with wildcards
	compareARN
	compareNumber
	compareDate
	compareAddress
	compareBytes
	compareBool
	comparePresence // Null
)

type relation uint8

const (
	equal relation = iota
	less
	lessOrEqual
	greater
	greaterOrEqual
)

var operators = map[string]operator{
	"StringEquals":              {compare: compareText},
	"StringNotEquals":           {compare: compareText, negated: true},
	"StringEqualsIgnoreCase":    {compare: compareFold},
	"StringNotEqualsIgnoreCase": {compare: compareFold, negated: true},
	"StringLike":                {compare: compareLike},
	"StringNotLike":             {compare: compareLike, negated: true},
	"NumericEquals":             {compare: compareNumber},
	"NumericNotEquals":          {compare: compareNumber, negated: true},
	"NumericLessThan":           {compare: compareNumber, is: less},
	"NumericLessThanEquals":     {compare: compareNumber, is: lessOrEqual},
	"NumericGreaterThan":        {compare: compareNumber, is: greater},
	"NumericGreaterThanEquals":  {compare: compareNumber, is: greaterOrEqual},
	"DateEquals":                {compare: compareDate},
	"DateNotEquals":             {compare: compareDate, negated: true},
	"DateLessThan":              {compare: compareDate, is: less},
	"DateLessThanEquals":        {compare: compareDate, is: lessOrEqual},
	"DateGreaterThan":           {compare: compareDate, is: greater},
	"DateGreaterThanEquals":     {compare: compareDate, is: greaterOrEqual},
	"Bool":                      {compare: compareBool},
	"BinaryEquals":              {compare: compareBytes},
	"IpAddress":                 {compare: compareAddress},
	"NotIpAddress":              {compare: compareAddress, negated: true},
	"ArnEquals":                 {compare: compareARN},
	"ArnLike":                   {compare: compareARN},
	"ArnNotEquals":              {compare: compareARN, negated: true},
	"ArnNotLike":                {compare: compareARN, negated: true},
	"Null":                      {compare: comparePresence},
}

// setOperator specifies how the results for a multivalued key are combined.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_multi-value-conditions.html
type setOperator uint8

const (
	noSet setOperator = iota
	forAllValues
	forAnyValue
)

// operand is one of the values in a policy that a condition key is compared with.
type operand struct {
	text   pattern
	colons int // number of leading colons that wildcards in text cannot match
	number float64
	date   time.Time
	net    netip.Prefix
	truth  bool
}

// parseOperator parses the name of an operator with its prefix and suffix.
func parseOperator(name string) (c condition, problem string) {
	base := name
	if rest, ok := strings.CutPrefix(base, "ForAllValues:"); ok {
		base, c.set = rest, forAllValues
	} else if rest, ok := strings.CutPrefix(base, "ForAnyValue:"); ok {
		base, c.set = rest, forAnyValue
	}
	base, c.ifExists = strings.CutSuffix(base, "IfExists")
	var known bool
	if c.operator, known = operators[base]; !known {
		return c, "unknown condition operator " + quote(name)
	}
	if c.compare == comparePresence && base != name {
		return c, "the condition operator Null takes no prefix or suffix; found " + quote(name)
	}
	return c, ""
}

// parseOperand parses one comparison value of c. The with argument specifies the syntax that the
// policy's version allows.
func (c *condition) parseOperand(value string, with syntax) (o operand, problem string) {
	with.wildcards = c.compare == compareLike || c.compare == compareARN
	switch c.compare {
	case compareText, compareFold, compareLike:
		o.text, problem = compile(value, with)
		return o, problem
	case compareARN:
		o.text, problem = compile(value, with)
		switch {
		case problem != "" || value == "*":
			return o, problem
		case len(o.text.variables) == 0 && strings.Count(value, ":") < arnColons:
			return o, quote(value) + " is not an ARN with six parts (arn:partition:service:region:account:resource)"
		}
		o.colons = arnColons
		return o, ""
	case compareBool:
		if o.text, problem = compile(value, with); problem != "" || len(o.text.variables) > 0 {
			return o, problem
		}
	}
	ok, wanted := true, ""
	switch c.compare {
	case compareBool, comparePresence:
		o.truth = strings.EqualFold(value, "true")
		ok, wanted = o.truth || strings.EqualFold(value, "false"), "neither true nor false"
	case compareNumber:
		o.number, ok = parseNumber(value)
		wanted = "not a number"
	case compareDate:
		o.date, ok = parseDate(value)
		wanted = "neither an ISO 8601 date nor a Unix time in seconds"
	case compareAddress:
		o.net, ok = parseNet(value)
		wanted = "neither an IP address nor a CIDR range"
	case compareBytes:
		raw, err := base64.StdEncoding.DecodeString(value)
		o.text, ok, wanted = text(string(raw)), err == nil, "not base64"
	}
	switch {
	case ok:
		return o, ""
	case strings.Contains(value, "${"):
		wanted += "; policy variables are allowed only in strings and ARNs"
	}
	return o, quote(value) + " is " + wanted
}

// holds reports whether the request satisfies the condition. If strict is true, a condition on a
// multivalued key fails unless its operator is negated or has a ForAllValues or ForAnyValue prefix.
func (c *condition) holds(q *evaluation, strict bool) truth {
	v := q.value(c.key)
	if v.unread {
		return maybe
	}
	n := v.count()
	if c.compare == comparePresence {
		for i := range c.operands {
			if c.operands[i].truth == (n == 0) {
				return yes
			}
		}
		return no
	}
	switch {
	case v.hidden && c.negated:
		return q.ifHidden.not()
	case v.hidden:
		return q.ifHidden
	case n == 0 && c.ifExists:
		return yes
	case n == 0 && c.set != noSet:
		return is(c.set == forAllValues)
	case n == 0:
		return is(c.negated)
	case strict && c.key.many && c.set == noSet && !c.negated:
		return no
	}
	// Without a set operator, several values are treated as for ForAnyValue, and a negated operator
	// inverts the result.
	all := c.set == forAllValues || c.set == noSet && c.negated
	result := is(all)
	for i := range n {
		t := c.meets(q, v.at(i))
		if c.negated {
			t = t.not()
		}
		if all {
			result = min(result, t)
		} else {
			result = max(result, t)
		}
	}
	return result
}

// meets reports whether s matches one of the operands, without regard to negation.
func (c *condition) meets(q *evaluation, s string) truth {
	ok := true
	var number float64
	var date time.Time
	var address netip.Addr
	switch c.compare {
	case compareNumber:
		number, ok = parseNumber(s)
	case compareDate:
		date, ok = parseDate(s)
	case compareAddress:
		address, ok = parseAddress(s)
	}
	if !ok {
		return no
	}
	result := no
	for i := range c.operands {
		o := &c.operands[i]
		t := no
		switch c.compare {
		case compareNumber:
			t = is(c.is.holds(compareNumbers(number, o.number)))
		case compareDate:
			t = is(c.is.holds(date.Compare(o.date)))
		case compareAddress:
			t = is(o.net.Contains(address))
		default:
			t = o.text.match(q, s, o.colons, c.compare == compareFold || c.compare == compareBool)
		}
		if result = max(result, t); result == yes {
			break
		}
	}
	return result
}

// holds reports whether order, a result of cmp.Compare, satisfies the relation.
func (r relation) holds(order int) bool {
	switch r {
	case less:
		return order < 0
	case lessOrEqual:
		return order <= 0
	case greater:
		return order > 0
	case greaterOrEqual:
		return order >= 0
	}
	return order == 0
}

func compareNumbers(a, b float64) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	}
	return 0
}

// parseNumber parses an integer or decimal number. A number too large for a float64 becomes
// infinity, so comparisons with it still work.
func parseNumber(s string) (float64, bool) {
	if s == "" || strings.Trim(s, "0123456789+-.eE") != "" {
		return 0, false // Reject forms such as NaN and hexadecimal, which ParseFloat accepts.
	}
	n, err := strconv.ParseFloat(s, 64)
	return n, err == nil || errors.Is(err, strconv.ErrRange)
}

// parseDate parses the W3C profile of ISO 8601, or Unix seconds. Four digits are read as a year.
// https://www.w3.org/TR/NOTE-datetime
func parseDate(s string) (time.Time, bool) {
	form := time.RFC3339
	switch {
	case len(s) == len("2006"):
		form = "2006"
	case strings.Trim(s, "0123456789") == "":
		n, err := strconv.ParseInt(s, 10, 40)
		return time.Unix(n, 0), err == nil
	case len(s) == len("2006-01"):
		form = "2006-01"
	case len(s) == len("2006-01-02"):
		form = "2006-01-02"
	case len(s) > 16 && s[16] != ':':
		form = "2006-01-02T15:04Z07:00"
	}
	t, err := time.Parse(form, s)
	return t, err == nil
}

// parseNet parses an IP address or CIDR range. IPv4-mapped IPv6 addresses are converted to IPv4.
func parseNet(s string) (netip.Prefix, bool) {
	if !strings.Contains(s, "/") {
		a, ok := parseAddress(s)
		return netip.PrefixFrom(a, a.BitLen()), ok
	}
	p, err := netip.ParsePrefix(s)
	if err != nil {
		return p, false
	}
	if p.Addr().Is4In6() && p.Bits() >= 96 {
		p = netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-96)
	}
	return p.Masked(), true
}

func parseAddress(s string) (netip.Addr, bool) {
	a, err := netip.ParseAddr(s)
	return a.Unmap().WithZone(""), err == nil
}
