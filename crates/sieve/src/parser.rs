//! Parses a script, and checks it against the table of the language. RFC 5228 §8.2

mod unknown;

use std::{collections::BTreeSet, mem};

use crate::{
    Checked, Error, MAX_SCRIPT_OCTETS, Script,
    casemap::UNICODE,
    language::{COMMANDS, Command, Form, Kind, Signature, TESTS, Test, with_implied},
    lexer::{Lexer, Token},
    matching::{Case, NUMERIC, Steps},
    regex,
    values::{Syntax, decode_characters, is_identifier, is_reference, substitute},
};

/// The deepest nesting of blocks and tests. RFC 5228 §2.10.7 asks for 15 of each.
const MAX_NESTING: usize = 32;

/// A command or a test.
#[derive(Debug)]
pub(crate) struct Node<K = Command> {
    pub(crate) kind: K,
    pub(crate) line: u32,
    pub(crate) arguments: Arguments,
    /// The extensions that `ihave` must have enabled for this node. Empty if the script has required all that it uses.
    pub(crate) needs: Vec<Need>,
    pub(crate) tests: Vec<Node<Test>>,
    pub(crate) block: Vec<Node>,
}

/// An extension that `ihave` must have enabled when a node runs.
#[derive(Debug)]
pub(crate) struct Need {
    /// The name of the extension; `None` if this server has no such extension.
    pub(crate) extension: Option<&'static str>,
    /// The error message for the case that the extension is not enabled.
    pub(crate) why: String,
}

/// The tagged and positional arguments of a Sieve command or test, each under its name from the command's signature.
#[derive(Clone, Debug, Default)]
pub(crate) struct Arguments(pub(crate) Vec<Argument>);

#[derive(Clone, Debug, Default)]
pub(crate) struct Argument {
    name: &'static str,
    number: u64,
    pub(crate) strings: Vec<String>,
    /// If the strings refer to variables: what they must be after the expansion.
    pub(crate) expands_to: Option<Syntax>,
}

impl Arguments {
    fn find(&self, name: &str) -> Option<&Argument> {
        self.0.iter().find(|argument| argument.name == name)
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.find(name).is_some()
    }

    pub(crate) fn number(&self, name: &str) -> Option<u64> {
        self.find(name).map(|argument| argument.number)
    }

    pub(crate) fn list(&self, name: &str) -> &[String] {
        self.find(name).map_or(&[], |argument| &argument.strings)
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.list(name).first().map(String::as_str)
    }

    /// The string argument with this name; empty if it is absent.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.get(name).unwrap_or_default()
    }

    /// Checks the arguments that depend on each other.
    fn check(&self, name: &str, steps: &mut Steps) -> Checked {
        let is_substring = ["contains", "matches", "regex"].iter().any(|tag| self.has(tag));
        if is_substring && self.text("comparator").eq_ignore_ascii_case(NUMERIC) {
            return Err(format!("the comparator {NUMERIC} cannot match parts of a string"));
        }
        if name == "size" && !self.has("over") && !self.has("under") {
            return Err("size needs :over or :under".into());
        }
        if self.has("last") && !self.has("index") && !matches!(name, "addheader" | "duplicate") {
            return Err(":last needs :index".into());
        }
        if self.number("index") == Some(0) {
            return Err(":index counts from 1".into());
        }
        let mime_tags = ["anychild", "type", "subtype", "contenttype", "param"];
        if !self.has("mime")
            && let Some(tag) = mime_tags.iter().find(|tag| self.has(tag))
        {
            return Err(format!(":{tag} needs :mime"));
        }
        let case = Case::of(self.text("comparator"));
        let patterns = self
            .find("keys")
            .filter(|keys| self.has("regex") && keys.expands_to.is_none());
        patterns
            .iter()
            .flat_map(|keys| &keys.strings)
            .try_for_each(|key| steps.add(regex::compile(key, case)?.1))
    }
}

/// An argument as it is written.
enum Literal {
    Number(u64),
    One(String),
    List(Vec<String>),
}

struct Parser<'s> {
    lexer: Lexer<'s>,
    token: Token,
    line: u32,
    required: BTreeSet<String>,
    /// Whether the parser has passed an `ihave`. From then on, whether an extension may be used is checked when the script runs.
    is_after_ihave: bool,
    /// The extensions that the node being parsed needs at run time.
    needs: Vec<Need>,
    /// The names of the loops around the current command.
    loops: Vec<Option<String>>,
    steps: Steps,
}

pub(crate) fn parse(source: &str) -> Result<Script, Error> {
    if source.len() > MAX_SCRIPT_OCTETS {
        return Err(Error::new(
            1,
            format!("the script has more than {MAX_SCRIPT_OCTETS} bytes"),
        ));
    }
    if let Some((before, _)) = source.split_once('\0') {
        return Err(Error::new(
            before.split('\n').count() as u32,
            "the script has a NUL character",
        ));
    }
    let mut lexer = Lexer::new(source);
    let (token, line) = lexer.next()?;
    let mut parser = Parser {
        lexer,
        token,
        line,
        required: BTreeSet::new(),
        is_after_ihave: false,
        needs: Vec::new(),
        loops: Vec::new(),
        steps: Steps::default(),
    };
    let commands = parser.commands(0)?;
    if parser.token != Token::End {
        return Err(parser.expected("a command"));
    }
    Ok(Script {
        commands,
        has_variables: parser.required.contains("variables"),
    })
}

impl Parser<'_> {
    fn commands(&mut self, depth: usize) -> Result<Vec<Node>, Error> {
        use Command::{Else, Elsif, If, Require};
        let mut commands: Vec<Node> = Vec::new();
        while !matches!(self.token, Token::End | Token::Symbol('}')) {
            let mut node = self.node(COMMANDS, "command", depth)?;
            match (commands.last().map(|last| last.kind), node.kind) {
                (None | Some(Require), Require) if depth == 0 => {
                    self.required
                        .extend(with_implied(node.arguments.list("extensions")));
                }
                (_, Require) => {
                    return Err(Error::new(
                        node.line,
                        "require must come before all other commands",
                    ));
                }
                (Some(If | Elsif), _) => {}
                (_, Elsif | Else) => {
                    return Err(Error::new(node.line, "elsif and else must follow if or elsif"));
                }
                _ => {}
            }
            self.end_command(&mut node, depth)?;
            commands.push(node);
        }
        commands.shrink_to_fit();
        Ok(commands)
    }

    /// What follows the arguments of a command: a test, a block or a semicolon.
    fn end_command(&mut self, node: &mut Node, depth: usize) -> Result<(), Error> {
        let name = node.arguments.get("name").map(str::to_owned);
        match node.kind {
            Command::If | Command::Elsif => {
                node.tests = vec![self.test(depth + 1)?];
                node.block = self.block(depth)?;
            }
            Command::Else => node.block = self.block(depth)?,
            Command::ForEveryPart => {
                self.loops.push(name);
                node.block = self.block(depth)?;
                self.loops.pop();
            }
            Command::Break | Command::ExtractText if self.loops.is_empty() => {
                return Err(Error::new(
                    node.line,
                    "break and extracttext must be within foreverypart",
                ));
            }
            Command::Break if name.is_some() && !self.loops.contains(&name) => {
                return Err(Error::new(node.line, "break is not within a loop of that name"));
            }
            Command::Unknown if self.token == Token::Symbol('{') => self.skip_between('{', '}')?,
            _ => self.expect(';')?,
        }
        Ok(())
    }

    fn block(&mut self, depth: usize) -> Result<Vec<Node>, Error> {
        self.expect('{')?;
        let commands = self.commands(depth + 1)?;
        self.expect('}')?;
        Ok(commands)
    }

    fn test(&mut self, depth: usize) -> Result<Node<Test>, Error> {
        let mut node = self.node(TESTS, "test", depth)?;
        match node.kind {
            Test::Ihave => self.is_after_ihave = true,
            Test::Not => node.tests = vec![self.test(depth + 1)?],
            Test::AllOf | Test::AnyOf => {
                node.tests = self.list(['(', ')'], |parser| parser.test(depth + 1))?
            }
            _ => {}
        }
        Ok(node)
    }

    /// Parses the name of a command or test, with its arguments.
    fn node<K: Kind>(&mut self, table: &[Signature<K>], what: &str, depth: usize) -> Result<Node<K>, Error> {
        let line = self.line;
        let error = |why| Error::new(line, why);
        if depth > MAX_NESTING {
            return Err(error(format!(
                "blocks and tests are nested more than {MAX_NESTING} deep"
            )));
        }
        let Token::Identifier(name) = &self.token else {
            return Err(self.expected(&format!("a {what}")));
        };
        let Some(signature) = table.iter().find(|signature| signature.name == name) else {
            return self.unknown(line, format!("unknown {what} \"{name}\""));
        };
        self.need(signature.extension, signature.name).map_err(error)?;
        self.advance()?;

        let mut arguments = self.tags(signature)?;
        if let Token::Tag(written) = &self.token {
            return self.unknown(self.line, format!("{} has no tag :{written}", signature.name));
        }
        self.positional(signature, &mut arguments)?;
        arguments.check(signature.name, &mut self.steps).map_err(error)?;
        arguments.0.shrink_to_fit();
        Ok(Node {
            kind: signature.kind,
            line,
            arguments,
            needs: mem::take(&mut self.needs),
            tests: Vec::new(),
            block: Vec::new(),
        })
    }

    /// Parses the tagged arguments. It stops before a tag that the signature does not have.
    fn tags<K>(&mut self, signature: &Signature<K>) -> Result<Arguments, Error> {
        let mut arguments = Arguments::default();
        while let Token::Tag(written) = &self.token {
            let line = self.line;
            let error = |why| Error::new(line, why);
            let mut choices = signature.tags.iter();
            let found =
                choices.find_map(|choice| Some((choice, choice.iter().find(|tag| tag.0 == written)?)));
            let Some((choice, &(name, extension, form))) = found else {
                break;
            };
            self.need(extension, &format!(":{name}")).map_err(error)?;
            if let Some((other, ..)) = choice.iter().find(|tag| arguments.has(tag.0)) {
                return Err(error(format!(":{name} cannot follow :{other}")));
            }
            self.advance()?;
            let literal = if matches!(form, Form::Bare) {
                None
            } else {
                self.literal()?
            };
            arguments
                .0
                .push(self.argument(name, form, literal).map_err(error)?);
        }
        Ok(arguments)
    }

    fn positional<K>(&mut self, signature: &Signature<K>, arguments: &mut Arguments) -> Result<(), Error> {
        let mut literals = Vec::new();
        while literals.len() < signature.positional.len()
            && let (line, Some(literal)) = (self.line, self.literal()?)
        {
            literals.push((line, literal));
        }
        let has_all = literals.len() == signature.positional.len();
        let mut literals = literals.into_iter();
        for (name, form) in signature
            .positional
            .iter()
            .filter(|(name, _)| has_all || !name.ends_with('?'))
        {
            let (line, literal) = literals
                .next()
                .ok_or_else(|| self.expected(&format!("the {name} for {}", signature.name)))?;
            let argument = self.argument(name.trim_end_matches('?'), *form, Some(literal));
            arguments.0.push(argument.map_err(|why| Error::new(line, why))?);
        }
        Ok(())
    }

    fn argument(&mut self, name: &'static str, form: Form, literal: Option<Literal>) -> Checked<Argument> {
        let mut argument = Argument {
            name,
            ..Argument::default()
        };
        let (syntax, mut strings) = match (form, literal) {
            (Form::Bare, _) => return Ok(argument),
            (Form::Number, Some(Literal::Number(number))) => return Ok(Argument { number, ..argument }),
            (Form::One(syntax) | Form::List(syntax), Some(Literal::One(text))) => (syntax, vec![text]),
            (Form::List(syntax), Some(Literal::List(list))) => (syntax, list),
            (Form::Number, _) => return Err(format!("expected a number as {name}")),
            (Form::One(_), _) => return Err(format!("expected one string as {name}")),
            (Form::List(_), _) => return Err(format!("expected a string or a list of strings as {name}")),
        };
        for text in &mut strings {
            if self.required.contains("encoded-character") {
                *text = decode_characters(text)?;
            }
            if !self.has_references(text)? {
                // Extensions add values to these kinds of strings, so an unknown one is checked again when it is used.
                let is_extensible =
                    matches!(syntax, Syntax::Comparator | Syntax::EnvelopePart | Syntax::Method);
                if self.is_after_ihave && is_extensible && syntax.check(text).is_err() {
                    argument.expands_to = Some(syntax);
                } else {
                    self.check_constant(syntax, text)?;
                }
            } else if syntax.is_constant() {
                return Err(format!("variables cannot be used in the {name}"));
            } else {
                argument.expands_to = Some(syntax);
            }
        }
        Ok(Argument { strings, ..argument })
    }

    fn check_constant(&mut self, syntax: Syntax, text: &str) -> Checked {
        syntax.check(text)?;
        match syntax {
            Syntax::Comparator if text.eq_ignore_ascii_case(NUMERIC) => {
                self.need("comparator-i;ascii-numeric", text)
            }
            Syntax::Comparator if text.eq_ignore_ascii_case(UNICODE) => {
                self.need("comparator-i;unicode-casemap", text)
            }
            Syntax::Variable | Syntax::Identifier => self
                .need("variables", "a variable")
                .and(self.check_namespace(text)),
            _ => Ok(()),
        }
    }

    fn has_references(&mut self, text: &str) -> Checked<bool> {
        let mut has_references = false;
        if self.required.contains("variables") {
            substitute(text, |name, _| {
                if is_reference(name) {
                    self.check_namespace(name)?;
                    has_references = true;
                }
                Ok(false)
            })?;
        }
        Ok(has_references)
    }

    fn check_namespace(&mut self, name: &str) -> Checked {
        match name.split_once('.') {
            None => Ok(()),
            Some((space, rest)) if space.eq_ignore_ascii_case("global") && is_identifier(rest) => {
                self.need("include", name)
            }
            Some(_) => Err(format!("the variable {name} is in an unknown namespace")),
        }
    }

    fn need(&mut self, extension: &'static str, what: &str) -> Checked {
        if extension.is_empty() || self.required.contains(extension) {
            return Ok(());
        }
        let why = format!("{what} needs require \"{extension}\"");
        if !self.is_after_ihave {
            return Err(why);
        }

        let extension = Some(extension);
        if self.needs.iter().all(|need| need.extension != extension) {
            self.needs.push(Need { extension, why });
        }
        Ok(())
    }

    fn literal(&mut self) -> Result<Option<Literal>, Error> {
        Ok(Some(match self.token {
            Token::Number(number) => self.advance().map(|()| Literal::Number(number))?,
            Token::Text(_) => Literal::One(self.string()?),
            Token::Symbol('[') => Literal::List(self.list(['[', ']'], Self::string)?),
            _ => return Ok(None),
        }))
    }

    fn string(&mut self) -> Result<String, Error> {
        let Token::Text(text) = &mut self.token else {
            return Err(self.expected("a string"));
        };
        let text = mem::take(text);
        self.advance().map(|()| text)
    }

    fn list<T>(
        &mut self,
        [open, close]: [char; 2],
        item: impl Fn(&mut Self) -> Result<T, Error>,
    ) -> Result<Vec<T>, Error> {
        self.expect(open)?;
        let mut items = vec![item(self)?];
        while self.token == Token::Symbol(',') {
            self.advance()?;
            items.push(item(self)?);
        }
        self.expect(close).map(|()| items)
    }

    fn expect(&mut self, symbol: char) -> Result<(), Error> {
        match self.token == Token::Symbol(symbol) {
            true => self.advance(),
            false => Err(self.expected(&format!("{symbol:?}"))),
        }
    }

    fn advance(&mut self) -> Result<(), Error> {
        (self.token, self.line) = self.lexer.next()?;
        Ok(())
    }

    fn expected(&self, what: &str) -> Error {
        Error::new(self.line, format!("expected {what}, found {}", self.token))
    }
}
