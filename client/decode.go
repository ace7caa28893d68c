package client

import (
	"cmp"
	"encoding"
	"errors"
	"fmt"
	"io/fs"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/internal/text/quantity"
	"github.com/ha/doozer/internal/text/textfile"
)

// A DecodeError names a file whose content does not fit the field. For several files, the errors
// are joined (see errors.Join).
type DecodeError struct {
	Path string
	Rev  int64 // the file's revision; 0 if there is no file, or a directory instead
	Err  error
}

func (e *DecodeError) Error() string {
	if e.Rev == 0 {
		return fmt.Sprintf("%s: %v", e.Path, e.Err)
	}
	return fmt.Sprintf("%s (revision %d): %v", e.Path, e.Rev, e.Err)
}

func (e *DecodeError) Unwrap() error { return e.Err }

var (
	errMissing = errors.New("missing, and required")
	errDir     = errors.New("a directory is here, where a file is expected")
	errFile    = errors.New("a file is here, where a directory with one file for each field or element is expected")
	errNoBool  = fmt.Errorf("%w: use true or false", strconv.ErrSyntax)
	errSameKey = errors.New("another name in the directory gives the same map key")
)

// decode sets *v from the files below dir. Fields without a file keep their value.
func decode(view *View, dir string, v any) error {
	d := decoder{view: view}
	d.decodeNode(strings.TrimSuffix(dir, "/"), reflect.ValueOf(v).Elem())
	return errors.Join(d.errs...)
}

type decoder struct {
	view *View
	errs []error
}

func (d *decoder) addError(path string, rev int64, err error) {
	d.errs = append(d.errs, &DecodeError{path, rev, err})
}

// decodeNode sets v from the file or directory at path. It returns false if there is neither.
func (d *decoder) decodeNode(path string, v reflect.Value) bool {
	f, isFile := d.view.find(path)
	names := d.view.namesIn(path)
	if !isFile && len(names) == 0 {
		if v.Kind() == reflect.Struct && isDir(v.Type()) {
			d.decodeFields(path, v) // reports the fields that are required
		}
		return false
	}
	if v.Kind() == reflect.Pointer && !isText(v.Type()) {
		v.Set(copyPointee(v))
		return d.decodeNode(path, v.Elem())
	}

	switch {
	case isFile && isDir(v.Type()):
		d.addError(path, f.Rev, errFile)
	case isFile:
		if err := setValue(v, f.Value); err != nil {
			d.addError(path, f.Rev, err)
		}
	case !isDir(v.Type()):
		d.addError(path, 0, errDir)
	case v.Kind() == reflect.Struct:
		d.decodeFields(path, v)
	case v.Kind() == reflect.Map:
		d.decodeMap(path, names, v)
	default:
		d.decodeSlice(path, names, v)
	}
	return true
}

// copyPointee returns a new pointer to a copy of the value that v points to.
func copyPointee(v reflect.Value) reflect.Value {
	p := reflect.New(v.Type().Elem())
	if !v.IsNil() {
		p.Elem().Set(v.Elem())
	}
	return p
}

// decodeFields sets the fields of the struct v from the directory at path.
func (d *decoder) decodeFields(path string, v reflect.Value) {
	spare := slices.DeleteFunc(d.view.namesIn(path), func(name string) bool { return hasFieldFor(v.Type(), name) })
	d.decodeFieldsWith(path, v, spare)
}

// decodeFieldsWith is decodeFields. spare has the names in the directory that no field has exactly.
func (d *decoder) decodeFieldsWith(path string, v reflect.Value, spare []string) {
	for field := range v.Type().Fields() {
		name, required, ok := fieldName(field)
		if !ok {
			continue
		}
		if name == "" {
			d.decodeFieldsWith(path, v.FieldByIndex(field.Index), spare)
			continue
		}

		switch others := otherNamesFor(field, spare); {
		case len(others) == 0, d.exists(path + "/" + name):
		case len(others) > 1:
			d.addError(path+"/"+others[0], 0, fmt.Errorf("%s is also a name for the field %s", others[1], field.Name))
			continue
		default:
			name = others[0]
		}
		if !d.decodeNode(path+"/"+name, v.FieldByIndex(field.Index)) && required {
			d.addError(path+"/"+name, 0, errMissing)
		}
	}
}

// exists reports whether there is a file or a directory at path.
func (d *decoder) exists(path string) bool {
	_, isFile := d.view.find(path)
	return isFile || len(d.view.namesIn(path)) > 0
}

// otherNamesFor returns those of the names that are meant for a field without a name in its tag doozer: the
// name in its tag json, and spellings such as max_conns and max-conns for MaxConns.
func otherNamesFor(field reflect.StructField, names []string) (meant []string) {
	if tag, _, _ := strings.Cut(field.Tag.Get("doozer"), ","); tag != "" {
		return nil
	}
	jsonName, _, _ := strings.Cut(field.Tag.Get("json"), ",")
	for _, name := range names {
		if name == jsonName && name != "-" || strings.EqualFold(separators.Replace(name), separators.Replace(field.Name)) {
			meant = append(meant, name)
		}
	}
	return meant
}

// separators removes the characters between the words of a name.
var separators = strings.NewReplacer("-", "", "_", "")

// hasFieldFor reports whether a field of a struct type has exactly a name.
func hasFieldFor(t reflect.Type, name string) bool {
	for field := range t.Fields() {
		if read, _, ok := fieldName(field); ok && (read == name || read == "" && hasFieldFor(field.Type, name)) {
			return true
		}
	}
	return false
}

// fieldName returns the file name for a field, or "" for an embedded struct, whose fields belong to
// the outer one. ok is false for a field that is not read.
func fieldName(field reflect.StructField) (name string, required, ok bool) {
	tag, option, _ := strings.Cut(field.Tag.Get("doozer"), ",")
	switch {
	case tag == "" && field.Anonymous && field.Type.Kind() == reflect.Struct && isDir(field.Type):
		return "", false, true // the embedded type itself need not be exported
	case tag == "-", !field.IsExported():
		return "", false, false
	}
	return cmp.Or(tag, strings.ToLower(field.Name)), option == "required", true
}

func (d *decoder) decodeMap(path string, names []string, v reflect.Value) {
	m := reflect.MakeMapWithSize(v.Type(), len(names))
	for _, name := range names {
		key, elem := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		if err := setValue(key, []byte(name)); err != nil {
			d.addError(path+"/"+name, 0, fmt.Errorf("the name cannot be a map key: %w", err))
			continue
		}
		if m.MapIndex(key).IsValid() {
			d.addError(path+"/"+name, 0, errSameKey)
			continue
		}
		d.decodeNode(path+"/"+name, elem)
		m.SetMapIndex(key, elem)
	}
	v.Set(m)
}

func (d *decoder) decodeSlice(path string, names []string, v reflect.Value) {
	sortNames(names)
	s := reflect.MakeSlice(v.Type(), len(names), len(names))
	for i, name := range names {
		d.decodeNode(path+"/"+name, s.Index(i))
	}
	v.Set(s)
}

// sortNames orders the names as numbers if all of them are numbers, and otherwise keeps their byte
// order.
func sortNames(names []string) {
	number := make(map[string]uint64, len(names))
	for _, name := range names {
		n, err := strconv.ParseUint(name, 10, 64)
		if err != nil {
			return
		}
		number[name] = n
	}
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(number[a], number[b]) })
}

// checkType returns an error if a value of type t cannot be read from files. seen holds the types
// that are being checked.
func checkType(t reflect.Type, seen map[reflect.Type]bool) error {
	if seen[t] || isText(t) {
		return nil
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer:
		if isEndless(t) {
			return fmt.Errorf("a file cannot be decoded into the type %s", t)
		}
		return checkType(t.Elem(), seen)
	case reflect.Slice:
		return checkType(t.Elem(), seen)
	case reflect.Map:
		if isDir(t.Key()) || t.Key().Kind() == reflect.Pointer {
			return fmt.Errorf("%s: a file name cannot be decoded into this map's key type", t)
		}
		return errors.Join(checkType(t.Key(), seen), checkType(t.Elem(), seen))
	case reflect.Struct:
		for field := range t.Fields() {
			if _, _, ok := fieldName(field); !ok {
				continue
			}
			if _, option, _ := strings.Cut(field.Tag.Get("doozer"), ","); option != "" && option != "required" {
				return fmt.Errorf(`%s: the only option of the tag doozer is "required", not %q`, field.Name, option)
			}
			if err := checkType(field.Type, seen); err != nil {
				return fmt.Errorf("%s: %w", field.Name, err)
			}
		}
		return nil
	case reflect.Array, reflect.Chan, reflect.Func, reflect.Interface, reflect.Complex64, reflect.Complex128,
		reflect.Uintptr, reflect.UnsafePointer:
		return fmt.Errorf("a file cannot be decoded into the type %s", t)
	}
	return nil
}

// isEndless reports whether a pointer type only leads to more pointers, as in type P *P.
func isEndless(t reflect.Type) bool {
	seen := make(map[reflect.Type]bool)
	for ; t.Kind() == reflect.Pointer; t = t.Elem() {
		if seen[t] {
			return true
		}
		seen[t] = true
	}
	return false
}

var (
	textType     = reflect.TypeFor[encoding.TextUnmarshaler]()
	durationType = reflect.TypeFor[time.Duration]()
	modeType     = reflect.TypeFor[fs.FileMode]()
)

// isText reports whether values of type t, or pointers to them, decode themselves from text. For an
// interface type the answer is no, because the concrete type is unknown.
func isText(t reflect.Type) bool {
	return t.Kind() != reflect.Interface && (t.Implements(textType) || reflect.PointerTo(t).Implements(textType))
}

// isDir reports whether a value of type t is read from a directory.
func isDir(t reflect.Type) bool {
	if isText(t) {
		return false
	}
	switch t.Kind() {
	case reflect.Struct, reflect.Map:
		return true
	case reflect.Slice:
		return t.Elem().Kind() != reflect.Uint8 || isText(t.Elem())
	}
	return false
}

// setValue sets v from the content of a file.
func setValue(v reflect.Value, value []byte) error {
	if v.Kind() == reflect.Slice && !isText(v.Type()) {
		v.SetBytes(append([]byte{}, value...))
		return nil
	}
	switch text := textfile.TrimEnd(textfile.Text(value)); {
	case isText(v.Type()):
		return setText(v, text)
	case v.Kind() == reflect.String:
		v.SetString(text)
		return nil
	default:
		return setNumber(v, strings.TrimSpace(text))
	}
}

// setText sets v to a new value. The old one may share its memory with others.
func setText(v reflect.Value, text string) error {
	t := v.Type()
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}

	p := reflect.New(t)
	if t.Kind() == reflect.Map {
		p.Elem().Set(reflect.MakeMap(t)) // UnmarshalText may be a method of the map itself, and fill it
	}

	err := p.Interface().(encoding.TextUnmarshaler).UnmarshalText([]byte(text))
	if v.Kind() == reflect.Pointer {
		v.Set(p)
	} else {
		v.Set(p.Elem())
	}
	return err
}

// parseUint reads an unsigned number. A file mode with a leading zero is octal.
func parseUint(text string, t reflect.Type) (uint64, error) {
	if t == modeType {
		return strconv.ParseUint(text, 0, t.Bits())
	}
	return quantity.ParseUint(text, t.Bits())
}

func setNumber(v reflect.Value, text string) error {
	var err error
	switch {
	case v.Type() == durationType:
		var d time.Duration
		d, err = quantity.ParseDuration(text)
		v.SetInt(int64(d))
	case v.Kind() == reflect.Bool:
		var b bool
		if b, err = strconv.ParseBool(text); err != nil {
			err = errNoBool
		}
		v.SetBool(b)
	case v.CanInt():
		var n int64
		n, err = quantity.ParseInt(text, v.Type().Bits())
		v.SetInt(n)
	case v.CanUint():
		var n uint64
		n, err = parseUint(text, v.Type())
		v.SetUint(n)
	case v.CanFloat():
		var f float64
		f, err = strconv.ParseFloat(text, v.Type().Bits())
		v.SetFloat(f)
	}

	if e, ok := errors.AsType[*strconv.NumError](err); ok {
		err = e.Err
	}
	if err != nil && v.Type() != durationType { // the error for a duration already names the value
		err = fmt.Errorf("%.40q is not a valid %s: %w", text, v.Type(), err)
	}
	return err
}
