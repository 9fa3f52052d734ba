// This file iterates over the pages of a list.

package pushrail

// List is the result of a list method. It fetches pages only while you iterate over it.
type List[Page, Item any] struct {
	fetch func(pageToken string) (*Page, error)
	split func(*Page) (items []Item, nextPageToken string)
}

// All returns an iterator over the items. It continues past empty pages, and ends after an error.
func (l List[Page, Item]) All() func(yield func(Item, error) bool) {
	return func(yield func(Item, error) bool) {
		l.Pages()(func(page *Page, err error) bool {
			if err != nil {
				var none Item
				return yield(none, err)
			}
			items, _ := l.split(page)
			for _, item := range items {
				if !yield(item, nil) {
					return false
				}
			}
			return true
		})
	}
}

// Pages returns an iterator over whole responses. It ends after an error.
func (l List[Page, Item]) Pages() func(yield func(*Page, error) bool) {
	return func(yield func(*Page, error) bool) {
		for pageToken := ""; ; {
			page, err := l.fetch(pageToken)
			if err != nil {
				yield(nil, err)
				return
			}
			_, pageToken = l.split(page)
			if !yield(page, nil) || pageToken == "" {
				return
			}
		}
	}
}

// Collect returns all items. After an error, it also returns the items that it has fetched.
func (l List[Page, Item]) Collect() (items []Item, err error) {
	l.All()(func(item Item, failure error) bool {
		if err = failure; err == nil {
			items = append(items, item)
		}
		return true
	})
	return items, err
}
