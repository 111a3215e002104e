//! Reads `.proto` files and descriptor sets, and converts gRPC messages from and to JSON.

use super::messages::{self, Behaviors};
use super::{Endpoint, editions, to_name};
use crate::yaml::read_text;
use base64::prelude::{BASE64_STANDARD, Engine};
use prost_reflect::prost::Message;
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FileDescriptorProto, FileDescriptorSet,
    UninterpretedOption,
};
use prost_reflect::{
    DescriptorError, DescriptorPool, DynamicMessage, MethodDescriptor, SerializeOptions,
};
use serde_json::Value;
use std::path::{Path, PathBuf};

/// The prefix of an entry of `config.protos` that is a descriptor set, and not a path.
const INLINE: &str = "base64:";

/// The services and messages of a scenario.
#[derive(Clone, Debug, Default)]
pub struct Protos {
    pool: DescriptorPool,
    behaviors: Behaviors,
}

impl Protos {
    /// Loads the entries of `config.protos`, whose paths are relative to `directory`.
    pub fn load(entries: &[String], directory: &Path) -> Result<Protos, String> {
        let mut protos = Protos::default();
        entries.iter().try_for_each(|entry| protos.add(entry, directory).map(drop))?;
        Ok(protos)
    }

    /// Returns the entry of `config.protos` that has all of these descriptors.
    pub fn to_inline(&self) -> String {
        format!("{INLINE}{}", BASE64_STANDARD.encode(self.pool.encode_to_vec()))
    }

    /// Adds an entry, and returns the name of its file unless it is a descriptor set.
    fn add(&mut self, entry: &str, directory: &Path) -> Result<Option<String>, String> {
        if let Some(text) = entry.strip_prefix(INLINE) {
            let bytes = BASE64_STANDARD.decode(text).map_err(|it| it.to_string())?;
            return self
                .pool
                .decode_file_descriptor_set(&*bytes)
                .map(|()| None)
                .map_err(|it| it.to_string());
        }
        let path = super::formats::locate(entry, directory)?;
        if entry.ends_with(".proto") {
            return self.compile(&path, &mut Vec::new()).map(Some);
        }
        let bytes =
            std::fs::read(&path).map_err(|error| format!("cannot read {entry}: {error}"))?;
        self.add_descriptor_set(&bytes).map(|()| None).map_err(|error| {
            format!(
                "{entry}: expected OpenAPI in a .json or .yaml file, a .proto file, or a \
                     descriptor set with its imports: {error}"
            )
        })
    }

    /// The pool knows no editions, whose defaults are closest to those of proto2.
    fn add_descriptor_set(&mut self, bytes: &[u8]) -> Result<(), DescriptorError> {
        let mut set = FileDescriptorSet::decode(bytes).unwrap_or_default();
        if set.file.iter().all(|file| file.syntax() != "editions") {
            return self.pool.decode_file_descriptor_set(bytes);
        }
        set.file.iter_mut().for_each(|file| drop(file.syntax.take_if(|own| own == "editions")));
        self.pool.add_file_descriptor_set(set)
    }

    /// Adds a file with its imports, which are searched for in the directories above it. Most
    /// imports that a project lacks only define options, and are not needed.
    fn compile(&mut self, path: &Path, importers: &mut Vec<PathBuf>) -> Result<String, String> {
        let real = path.canonicalize().map_err(|error| format!("{}: {error}", path.display()))?;
        if importers.contains(&real) {
            return Err(format!("{} imports itself", path.display()));
        }
        let text = read_text(path).map_err(|error| error.0)?;
        let mut file = editions::parse(&path.to_string_lossy(), &text)?;
        let name = format!("{}/{}", file.package(), real.file_name().unwrap_or_default().display());
        if self.pool.get_file_by_name(&name).is_some() {
            return Ok(name);
        }
        importers.push(real.clone());
        let mut missing = String::new();
        for import in std::mem::take(&mut file.dependency) {
            if let Some(standard) = DescriptorPool::global().get_file_by_name(&import) {
                let files = standard.dependencies().chain([standard.clone()]);
                let added = self
                    .pool
                    .add_file_descriptor_protos(files.map(|it| it.file_descriptor_proto().clone()));
                file.dependency.extend(added.ok().map(|()| import));
            } else if let Some(found) =
                real.ancestors().map(|it| it.join(&import)).find(|it| it.is_file())
            {
                file.dependency.push(self.compile(&found, importers)?);
            } else {
                missing += &format!("; {import} was not found");
            }
        }
        importers.pop();
        file.name = Some(name.clone());
        self.behaviors.add_file(&file);
        remove_options(&mut file);
        self.pool
            .add_file_descriptor_proto(file)
            .map_err(|error| format!("{}: {error}{missing}", path.display()))?;
        Ok(name)
    }

    /// Finds a unary method, given as `package.Service/Method`.
    fn method(&self, name: &str) -> Result<MethodDescriptor, String> {
        let (service, method) = name.split_once('/').unwrap_or_default();
        let found = self
            .pool
            .get_service_by_name(service)
            .and_then(|it| it.methods().find(|it| it.name() == method));
        let Some(found) = found else {
            let services = Vec::from_iter(
                self.pool.services().map(|it| format!(", such as `{}/…`", it.full_name())),
            );
            let example = services.first().map_or("", String::as_str);
            return Err(format!(
                "`{name}` is no `package.Service/Method` of `config.protos`{example}"
            ));
        };
        if found.is_client_streaming() || found.is_server_streaming() {
            return Err("streaming calls are not supported".to_string());
        }
        Ok(found)
    }

    pub fn encode_request(&self, method: &str, json: &str) -> Result<Vec<u8>, String> {
        let (input, mut reader) =
            (self.method(method)?.input(), serde_json::Deserializer::from_str(json));
        if json.is_empty() {
            return Ok(Vec::new());
        }
        let message = DynamicMessage::deserialize(input.clone(), &mut reader)
            .and_then(|it| reader.end().map(|()| it));
        message
            .map(|it| it.encode_to_vec())
            .map_err(|error| format!("the body is no {}: {error}", input.full_name()))
    }

    /// Returns a response as JSON, with the field names of the `.proto` file and default values.
    pub fn decode_response(&self, method: &str, bytes: &[u8]) -> Option<Value> {
        let message = DynamicMessage::decode(self.method(method).ok()?.output(), bytes).ok()?;
        Some(to_json(&message, SerializeOptions::new().skip_default_fields(false)))
    }

    /// Returns a request as JSON, with only the fields that it has.
    pub fn decode_request(&self, method: &str, bytes: &[u8]) -> Option<Value> {
        let message = DynamicMessage::decode(self.method(method).ok()?.input(), bytes).ok()?;
        Some(to_json(&message, SerializeOptions::new()))
    }
}

fn to_json(message: &DynamicMessage, options: SerializeOptions) -> Value {
    let options = options.use_proto_field_name(true).stringify_64_bit_integers(false);
    // An `Any` of an unknown type has no JSON form.
    let json = message.serialize_with_options(serde_json::value::Serializer, &options);
    json.unwrap_or("(no JSON form)".into())
}

/// Removes all that can refer to a missing import, except for the types of fields.
fn remove_options(file: &mut FileDescriptorProto) {
    fn is_plain_option(option: &UninterpretedOption) -> bool {
        !option.name[0].is_extension && option.name[0].name_part != "features"
    }
    fn in_enum(it: &mut EnumDescriptorProto) {
        it.value.iter_mut().for_each(|value| value.options = None);
        it.options.iter_mut().for_each(|it| it.uninterpreted_option.retain(is_plain_option));
    }
    fn in_message(it: &mut DescriptorProto) {
        let fields = it
            .field
            .iter_mut()
            .filter_map(|field| Some(&mut field.options.as_mut()?.uninterpreted_option));
        for options in fields.chain(it.options.as_mut().map(|it| &mut it.uninterpreted_option)) {
            options.retain(|it| ["packed", "map_entry"].contains(&&*it.name[0].name_part));
        }
        it.extension.clear();
        it.extension_range.iter_mut().for_each(|range| range.options = None);
        it.oneof_decl.iter_mut().for_each(|oneof| oneof.options = None);
        it.nested_type.iter_mut().for_each(in_message);
        it.enum_type.iter_mut().for_each(in_enum);
    }
    (file.options, file.source_code_info, file.extension, file.weak_dependency) =
        Default::default();
    file.public_dependency = (0..file.dependency.len() as i32).collect();
    file.message_type.iter_mut().for_each(in_message);
    file.enum_type.iter_mut().for_each(in_enum);
    for service in &mut file.service {
        service.options = None;
        service.method.iter_mut().for_each(|method| method.options = None);
    }
}

/// Returns the methods of the services in a file.
pub(super) fn read(entry: &str, directory: &Path) -> Result<Vec<Endpoint>, String> {
    let (mut protos, mut endpoints) = (Protos::default(), Vec::new());
    let file = protos.add(entry, directory)?;
    for service in protos
        .pool
        .services()
        .filter(|it| file.as_ref().is_none_or(|name| it.parent_file().name() == name))
    {
        for method in service.methods() {
            let path = format!("{}/{}", service.full_name(), method.name());
            let (name, problem) = (to_name(method.name()), protos.method(&path).err());
            let mut endpoint = Endpoint { name, path, problem, ..Endpoint::default() };
            if method.input().full_name() != "google.protobuf.Empty" {
                messages::read(&method.input(), &protos.behaviors, &mut endpoint);
            }
            endpoints.push(endpoint);
        }
    }
    if endpoints.is_empty() { Err(format!("{entry}: expected a `service`")) } else { Ok(endpoints) }
}
