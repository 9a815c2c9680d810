//! Follows the operators of a page that show text or move it. §8.4, §8.10, §9.3, §9.4

use std::{collections::HashMap, ptr, rc::Rc};

use memchr::memmem;

use super::{
    encoding::text_string,
    file::{File, OBJECT_WORK},
    font::{Font, big_endian},
    layout::{Layout, Matrix, Place},
    syntax::{Parser, Token, Value, is_space},
};
use crate::{inflate::MAX_INFLATED, output::Output};

/// The deepest nesting of form XObjects.
const MAX_FORM_DEPTH: usize = 8;
/// The most graphics states that the operator `q` may save.
const MAX_SAVED: usize = 256;
/// The most operands that are kept. No text operator has more.
const MAX_OPERANDS: usize = 6;
/// The largest character spacing within a word, as a fraction of the font size. Some programs use a larger spacing to make the gap
/// between words.
const MAX_LETTER_SPACING: f32 = 0.08;
/// The work that is charged for placing one glyph.
const GLYPH_WORK: usize = 8;
/// How many values a font counts as in the memory budget, without its entries.
const FONT_VALUES: usize = 16;

/// The graphics state, which the operator `q` saves.
#[derive(Clone)]
struct State<'f> {
    to_page: Matrix,
    font: Option<Rc<Font<'f>>>,
    size: f32,
    character_spacing: f32,
    word_spacing: f32,
    horizontal_scale: f32,
    leading: f32,
}

impl State<'_> {
    const INITIAL: Self = Self {
        to_page: Matrix::IDENTITY,
        font: None,
        size: 1.0,
        character_spacing: 0.0,
        word_spacing: 0.0,
        horizontal_scale: 1.0,
        leading: 0.0,
    };

    /// Converts a distance along the line into a vector in text space.
    fn step(&self, distance: f32) -> [f32; 2] {
        match &self.font {
            Some(font) if font.is_vertical => [0.0, -distance],
            _ => [distance * self.horizontal_scale, 0.0],
        }
    }
}

pub(super) struct Interpreter<'f, 'o> {
    file: &'f File<'f>,
    layout: Layout<'o>,
    /// The parsed fonts, by the memory address of their dictionary, which need not be an object with a number.
    fonts: HashMap<*const Value, Rc<Font<'f>>>,
    /// The stack of form XObjects that are being read.
    forms: Vec<*const Value>,
    state: State<'f>,
    line_start: Matrix,
    position: Matrix,
    /// The replacement text (ActualText) for the next glyphs together, such as a ligature. It is output for the first of them.
    /// §14.9.4
    actual_text: Option<String>,
}

impl<'f, 'o> Interpreter<'f, 'o> {
    pub(super) fn new(file: &'f File<'f>, output: &'o mut Output) -> Self {
        Self {
            file,
            layout: Layout::new(output),
            fonts: HashMap::new(),
            forms: Vec::new(),
            state: State::INITIAL,
            line_start: Matrix::IDENTITY,
            position: Matrix::IDENTITY,
            actual_text: None,
        }
    }

    pub(super) fn read_page(&mut self, page: &'f Value) {
        if self.layout.is_full() {
            return;
        }
        let file = self.file;
        let resources = file.resources(page);
        let listed = |key| {
            let items = file.get(page, key).items().iter();
            items
                .take_while(|_| file.work.spend(OBJECT_WORK))
                .map(|item| file.resolve(item))
        };

        // Join the page's content streams, because an operator may have its operands in the previous stream.
        let mut content = Vec::new();
        for stream in listed("Contents") {
            if content.len() < MAX_INFLATED {
                content.extend_from_slice(&file.data(stream));
                content.push(b'\n');
            }
        }
        self.state = State::INITIAL;
        self.actual_text = None;
        self.run(&content, resources);
        self.layout.end_area();

        // Annotations have text too, such as the filled fields of a form.
        for annotation in listed("Annots") {
            self.state = State::INITIAL;
            self.run_form(file.get(file.get(annotation, "AP"), "N"), resources);
            self.layout.end_area();
        }
    }

    fn run(&mut self, content: &[u8], resources: &'f Value) {
        let mut parser = Parser::new(content);
        let mut operands = Vec::new();
        let mut saved = Vec::new();

        while !self.layout.is_full()
            && let Some(token) = parser.next()
        {
            match token {
                Token::Value(value) => {
                    if operands.len() < MAX_OPERANDS {
                        operands.push(value);
                    }
                    continue;
                }
                Token::Keyword(b"q") if saved.len() < MAX_SAVED => saved.push(self.state.clone()),
                Token::Keyword(b"Q") => {
                    if let Some(state) = saved.pop() {
                        self.state = state;
                    }
                }
                Token::Keyword(b"ID") => parser.rest = after_inline_image(parser.rest),
                Token::Keyword(operator) => self.apply(operator, &operands, resources),
            }
            operands.clear();
        }
    }

    fn apply(&mut self, operator: &[u8], operands: &[Value], resources: &'f Value) {
        let file = self.file;
        let number = |position: usize| operands.get(position).and_then(Value::number).unwrap_or(0.0);
        let resource = |kind: &str, name: &Value| file.get(file.get(resources, kind), name.name());

        match (operator, operands) {
            (b"cm", _) => self.state.to_page = matrix(operands).then(self.state.to_page),
            (b"Do", [name]) => self.run_form(resource("XObject", name), resources),
            (b"BDC", [_, properties]) => {
                if let Value::String(text) = properties.entry("ActualText") {
                    self.actual_text = Some(text_string(text));
                }
            }
            (b"EMC", _) => self.actual_text = None,

            (b"Tf", [name, _]) => {
                self.state.font = self.font(resource("Font", name));
                self.state.size = number(1);
            }
            (b"Tc", _) => self.state.character_spacing = number(0),
            (b"Tw", _) => self.state.word_spacing = number(0),
            (b"Tz", _) => self.state.horizontal_scale = number(0) / 100.0,
            (b"TL", _) => self.state.leading = number(0),

            (b"BT", _) => self.begin_line(Matrix::IDENTITY),
            (b"Tm", _) => self.begin_line(matrix(operands)),
            (b"Td", _) => self.move_line(number(0), number(1)),
            (b"TD", _) => {
                self.state.leading = -number(1);
                self.move_line(number(0), number(1));
            }
            (b"T*", _) => self.move_line(0.0, -self.state.leading),

            (b"Tj" | b"TJ", [shown]) => self.show(shown),
            (b"'" | b"\"", [.., shown]) => {
                if operands.len() == 3 {
                    self.state.word_spacing = number(0);
                    self.state.character_spacing = number(1);
                }
                self.move_line(0.0, -self.state.leading);
                self.show(shown);
            }
            _ => {}
        }
    }

    fn run_form(&mut self, form: &'f Value, outer_resources: &'f Value) {
        let file = self.file;
        let is_image = file.get(form, "Subtype").name() == b"Image";
        if is_image || self.forms.len() == MAX_FORM_DEPTH || self.forms.contains(&ptr::from_ref(form)) {
            return;
        }
        let resources = match file.get(form, "Resources") {
            Value::Null => outer_resources,
            own => own,
        };

        let outer = self.state.clone();
        self.state.to_page = matrix(file.get(form, "Matrix").items()).then(outer.to_page);
        self.forms.push(form);
        self.run(&file.data(form), resources);
        self.forms.pop();
        self.state = outer;
    }

    fn font(&mut self, dictionary: &'f Value) -> Option<Rc<Font<'f>>> {
        let address = ptr::from_ref(dictionary);
        if !self.fonts.contains_key(&address) && self.file.values.spend(FONT_VALUES) {
            self.fonts
                .insert(address, Rc::new(Font::read(self.file, dictionary)));
        }
        self.fonts.get(&address).cloned()
    }

    fn begin_line(&mut self, start: Matrix) {
        self.line_start = start;
        self.position = start;
    }

    fn move_line(&mut self, x: f32, y: f32) {
        self.begin_line(Matrix::translation(x, y).then(self.line_start));
    }

    fn advance(&mut self, distance: f32) {
        let [x, y] = self.state.step(distance);
        self.position = Matrix::translation(x, y).then(self.position);
    }

    /// Outputs the operand of a text operator: a string, or an array of strings with corrections of the position between them.
    fn show(&mut self, shown: &Value) {
        let Some(font) = self.state.font.clone() else {
            return;
        };
        let direction = if font.is_vertical { 1.0 } else { -1.0 };

        for item in shown.items() {
            match item {
                Value::String(codes) => self.show_codes(&font, codes),
                other => self.advance(direction * other.number().unwrap_or(0.0) / 1000.0 * self.state.size),
            }
        }
    }

    fn show_codes(&mut self, font: &Font<'_>, mut codes: &[u8]) {
        let mut text = String::new();
        while let Some(bytes) = font.next_code(&mut codes) {
            let code = big_endian(bytes);
            text.clear();
            match &mut self.actual_text {
                Some(actual) => text = std::mem::take(actual),
                None => font.push_text(code, &mut text),
            }
            if !self.file.work.spend(GLYPH_WORK + text.len()) {
                return;
            }

            let state = &self.state;
            let width = font.width(self.file, code) * state.size;
            let word_spacing = if bytes == b" " { state.word_spacing } else { 0.0 };
            let spacing = state.character_spacing + word_spacing;
            let to_page = self.position.then(state.to_page);
            let place = Place {
                start: to_page.point([0.0, 0.0]),
                end: to_page.point(state.step(width + spacing.min(MAX_LETTER_SPACING * state.size.abs()))),
                forward: to_page.direction(state.step(state.size)),
            };
            self.layout.add(&text, place);
            self.advance(width + spacing);
        }
    }
}

fn matrix(numbers: &[Value]) -> Matrix {
    let Ok(numbers) = <&[Value; 6]>::try_from(numbers) else {
        return Matrix::IDENTITY;
    };
    Matrix(numbers.each_ref().map(|number| number.number().unwrap_or(0.0)))
}

/// Skips the data of an inline image, which has no stated length. It ends with `EI` between white space. §8.9.7
fn after_inline_image(data: &[u8]) -> &[u8] {
    let is_gap = |at: usize| data.get(at).is_none_or(|byte| is_space(*byte) || *byte == b'>');
    let end = memmem::find_iter(data, b"EI").find(|at| is_gap(at.saturating_sub(1)) && is_gap(at + 2));
    end.and_then(|at| data.get(at + 2..)).unwrap_or_default()
}
