// The parts of the page, and which of them are in sight.
//
// A view has three methods. show(place) is called when the view comes into sight, and at each change of the place
// while it is in sight. hide() is called when it goes out of sight. changed(files, rev) is called while it is in
// sight, at most 20 times a second, with the files that were changed or deleted since the last call, in the form of
// the stream. A deletion has the revision rev there, which can be later than its own. With the first tree, files has all files.
// A view can also have refresh(), which is called when the stream is lost or back, and when the permissions may have changed.

export class Views {
  #all = []; // { view, element, wanted, shown }
  #place = null;

  // Adds a view that fills element, and is in sight wherever wanted(place) is true.
  add(element, view, wanted) {
    this.#all.push({ view, element, wanted, shown: false });
  }

  // Shows the views that belong to a place, and hides the others.
  show(place) {
    this.#place = place;
    for (const one of this.#all) {
      const wanted = one.wanted(place);
      one.element.hidden = !wanted;
      if (wanted) one.view.show(place);
      else if (one.shown) one.view.hide();
      one.shown = wanted;
    }
  }

  // Chooses the views for the current place again, because more is known now.
  again() {
    this.show(this.#place);
  }

  refresh() {
    for (const { view, shown } of this.#all) {
      if (shown) view.refresh?.();
    }
  }

  changed(changes, rev) {
    const files = changes.map((file) => (file.del ? { ...file, rev } : file));
    for (const { view, shown } of this.#all) {
      if (shown) view.changed(files, rev);
    }
  }
}
