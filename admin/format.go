package admin

import (
	"fmt"
	"strings"
)

func joinNumbers(list []uint16) string {
	text := make([]string, len(list))
	for i, num := range list {
		text[i] = fmt.Sprint(num)
	}
	return strings.Join(text, ", ")
}
