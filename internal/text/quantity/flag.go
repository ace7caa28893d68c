package quantity

import (
	"errors"
	"fmt"
	"strconv"
)

// Int is a flag with a whole number.
type Int int

// String returns the number.
func (n *Int) String() string { return strconv.Itoa(int(*n)) }

// Set reads the number.
func (n *Int) Set(text string) error {
	value, err := ParseInt(text, strconv.IntSize)
	switch {
	case err == nil:
		*n = Int(value)
		return nil
	case errors.Is(err, errOctal):
		return fmt.Errorf("%.40q: %w", text, err)
	case errors.Is(err, strconv.ErrRange):
		return fmt.Errorf("%.40q is too large", text)
	}
	return fmt.Errorf("%.40q is not a whole number, as in 1000", text)
}
